from cluster import Case
from millstream.v1 import diagnostics_service_pb2 as diagnostics


class Services(Case):
    def test_call_reaches_the_diagnostics_service(self) -> None:
        self.client.create_group(self.stream, "billing")
        report = self.client.call(diagnostics.ReportRequest(prefix=self.stream), diagnostics.ReportResponse)
        self.assertEqual([group.group for group in report.groups], ["billing"])
