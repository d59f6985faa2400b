//! The archive of a cluster: its content, the history and the recovery of a key, offloading, and the release of a held node.

use millstream_proto::admin::v1 as admin;
use prost::Message;

use crate::call::streaming::{invalid, next_message};
use crate::transport::grpc;
use crate::{Client, Error};

mod sealed {
    pub trait Sealed {}
}

/// A request that [`Client::archive`] can send: one of `millstream.admin.v1.ArchiveService`.
pub trait ArchiveRequest: sealed::Sealed + Message {
    /// The result of the call.
    type Output;
    #[doc(hidden)]
    type Response: Message + Default;
    #[doc(hidden)]
    const PATH: &'static str;
    #[doc(hidden)]
    fn split(response: Self::Response) -> (Option<admin::Progress>, Option<Self::Output>);
}

macro_rules! requests {
    ($($method:literal $request:ident => $response:ident: $output:ident;)+) => {$(
        impl sealed::Sealed for admin::$request {}
        impl ArchiveRequest for admin::$request {
            type Output = admin::$output;
            type Response = admin::$response;
            const PATH: &'static str = concat!("/millstream.admin.v1.ArchiveService/", $method);
            fn split(response: Self::Response) -> (Option<admin::Progress>, Option<Self::Output>) {
                (response.progress, response.result)
            }
        }
    )+};
}

requests! {
    "GetArchive" GetArchiveRequest => GetArchiveResponse: ArchiveContent;
    "VerifyArchive" VerifyArchiveRequest => VerifyArchiveResponse: Verification;
    "GetHistory" GetHistoryRequest => GetHistoryResponse: History;
    "RecoverKey" RecoverKeyRequest => RecoverKeyResponse: Recovery;
    "Undo" UndoRequest => UndoResponse: Undone;
    "ListAuditRecords" ListAuditRecordsRequest => ListAuditRecordsResponse: AuditRecords;
    "Release" ReleaseRequest => ReleaseResponse: Released;
    "SwitchSite" SwitchSiteRequest => SwitchSiteResponse: Site;
    "ConfigureOffload" ConfigureOffloadRequest => ConfigureOffloadResponse: OffloadInfo;
}

impl Client {
    /// Executes a request on any node, and passes its progress to `on_progress` every second. The deadline only limits the search
    /// for a node: the call lasts as long as that node works. Dropping the future stops the work.
    ///
    /// Errors: INVALID_ARGUMENT if the archive lacks what the request needs; [`Error::Unavailable`] if the object store does not
    /// answer, or if the nodes are busy with other such requests.
    pub async fn archive<R: ArchiveRequest>(&self, request: R, on_progress: impl Fn(&str)) -> Result<R::Output, Error> {
        let (request, on_progress) = (&request, &on_progress);
        self.at_any_node(|address| async move {
            let mut messages = self.open_stream(&address, R::PATH, grpc::body(request)).await?;
            while let Some(response) = next_message(&mut messages).await? {
                match R::split(response) {
                    (_, Some(result)) => return Ok(result),
                    (progress, None) => on_progress(&progress.unwrap_or_default().text),
                }
            }
            Err(invalid("the call ended without a result"))
        })
        .await
    }
}
