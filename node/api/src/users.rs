//! `millstream.admin.v1.UserService`.

use millstream_node_access::{self as access, Users};
use millstream_proto::admin::v1 as pb;
use millstream_proto::admin::v1::user_service_server::UserService;
use millstream_streams::redis::table;
use millstream_streams::{ChangeUsers, User};
use tonic::{Request, Response};

use super::call::{Api, RpcResult};
use super::credentials;
use super::errors::ApiError;

#[tonic::async_trait]
impl UserService for Api {
    async fn set_user(&self, request: Request<pb::SetUserRequest>) -> RpcResult<pb::SetUserResponse> {
        let caller = credentials::of(&request)?;
        let pb::SetUserRequest { name, rules } = request.into_inner();
        let change = |users: &Users| {
            let invalid = |(n, error)| ApiError::invalid(format!("rules[{n}]"), format!("{error}"));
            Ok(ChangeUsers { set: vec![users.changed(&name, &rules).map_err(invalid)?], delete: Vec::new() })
        };
        self.service.accounts().change_users::<ApiError>(&caller, change).await?;
        let users = self.service.node().users();
        let user = users.get(&name).map(|account| described(&account.user));
        let limits = users.get(&name).map(|account| access::limits_text(&account.user)).unwrap_or_default();
        Ok(Response::new(pb::SetUserResponse { user, limits }))
    }

    async fn delete_users(&self, request: Request<pb::DeleteUsersRequest>) -> RpcResult<pb::DeleteUsersResponse> {
        let caller = credentials::of(&request)?;
        let mut names = request.into_inner().names;
        names.sort_unstable();
        names.dedup();
        let change = |_: &Users| Ok(ChangeUsers { set: Vec::new(), delete: names.clone() });
        let changed = self.service.accounts().change_users::<ApiError>(&caller, change).await?;
        Ok(Response::new(pb::DeleteUsersResponse { deleted: changed.deleted }))
    }

    async fn list_users(&self, request: Request<pb::ListUsersRequest>) -> RpcResult<pb::ListUsersResponse> {
        let caller = credentials::of(&request)?;
        self.service.accounts().update_users().await;
        let users = self.service.node().users();
        // The update may have withdrawn the permission.
        let action = const { table::named("acl|list") };
        caller.current(&users).and_then(|caller| caller.account.check_action(action)).map_err(ApiError::from)?;
        let limited = users.all().map(|account| &account.user).filter(|user| user.limits.is_some());
        let limits = limited.map(|user| (user.name.clone(), access::limits_text(user))).collect();
        let users = users.all().map(|account| described(&account.user)).collect();
        Ok(Response::new(pb::ListUsersResponse { users, limits }))
    }

    async fn get_usage(&self, request: Request<pb::GetUsageRequest>) -> RpcResult<pb::GetUsageResponse> {
        let nodes = self.admin.usage_for(&credentials::of(&request)?).await.map_err(ApiError::from)?;
        Ok(Response::new(pb::GetUsageResponse { nodes }))
    }
}

/// A user without its passwords.
fn described(user: &User) -> pb::User {
    pb::User {
        name: user.name.clone(),
        enabled: user.enabled,
        no_password: user.no_password,
        passwords: u32::try_from(user.passwords.len()).unwrap_or(u32::MAX),
        commands: user.commands.clone(),
        streams: access::patterns_text(user),
    }
}
