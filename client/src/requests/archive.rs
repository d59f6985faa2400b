//! The archive of a cluster: its content, the history and the recovery of a key, offloading, and the release of a held node.

use millstream_proto::admin::v1 as admin;
use millstream_proto::reasons;
use prost::Message;

use crate::call::streaming::{invalid, next_message};
use crate::transport::grpc::{self, Messages};
use crate::{Client, Error};

mod sealed {
    pub trait Sealed {
        /// Whether a repetition has the result that an interrupted attempt would have had.
        fn is_repeatable(&self) -> bool {
            true
        }
    }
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
    ($($method:literal $request:ident => $response:ident: $output:ident $({ $method_of_sealed:item })?;)+) => {$(
        impl sealed::Sealed for admin::$request {
            $($method_of_sealed)?
        }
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
    "Undo" UndoRequest => UndoResponse: Undone {
        // It would report the keys of the interrupted attempt as undone before.
        fn is_repeatable(&self) -> bool {
            self.dry_run
        }
    };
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
    /// answer, or if the nodes are busy with other such requests; [`Error::OutcomeUnknown`] if an undo was interrupted. Repeat
    /// that undo, which skips the keys that are done.
    pub async fn archive<R: ArchiveRequest>(&self, request: R, on_progress: impl Fn(&str)) -> Result<R::Output, Error> {
        let (request, on_progress) = (&request, &on_progress);
        self.at_any_node(|address| async move {
            let messages = self.open_stream(&address, R::PATH, grpc::body(request)).await?;
            let result = read_result::<R>(messages, on_progress).await;
            if request.is_repeatable() { result } else { result.map_err(unknown_if_interrupted) }
        })
        .await
    }
}

async fn read_result<R: ArchiveRequest>(
    mut messages: Messages,
    on_progress: impl Fn(&str),
) -> Result<R::Output, Error> {
    while let Some(response) = next_message(&mut messages).await? {
        match R::split(response) {
            (_, Some(result)) => return Ok(result),
            (progress, None) => on_progress(&progress.unwrap_or_default().text),
        }
    }
    Err(invalid("the call ended without a result"))
}

/// The error of a call that a node has accepted. Only that node can say that the call has changed nothing.
fn unknown_if_interrupted(error: Error) -> Error {
    let changed_nothing = error.reason().and_then(reasons::traits).is_some_and(|traits| traits.no_side_effects);
    match error {
        Error::Unavailable { message, .. } if !changed_nothing => Error::OutcomeUnknown { message },
        Error::Deadline => Error::OutcomeUnknown { message: "the node no longer answers".to_owned() },
        error => error,
    }
}
