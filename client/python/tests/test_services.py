import importlib
import pkgutil
import unittest

from cluster import Case
from millstream import _calls, v1
from millstream.v1 import diagnostics_service_pb2 as diagnostics


class Services(Case):
    def test_call_reaches_the_diagnostics_service(self) -> None:
        self.client.create_group(self.stream, "billing")
        report = self.client.call(diagnostics.ReportRequest(prefix=self.stream), diagnostics.ReportResponse)
        self.assertEqual([group.group for group in report.groups], ["billing", "g"])


class Modules(unittest.TestCase):
    def test_every_generated_service_is_listed(self) -> None:
        names = [module.name for module in pkgutil.iter_modules(v1.__path__, "millstream.v1.")]
        modules = [importlib.import_module(name) for name in names if name.endswith("_pb2")]
        self.assertCountEqual(_calls._SERVICE_MODULES, [it for it in modules if it.DESCRIPTOR.services_by_name])
