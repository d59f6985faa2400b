//! The protocol of Millstream: messages, services and descriptors. `tests/generated.rs` generates them from the `.proto`
//! files in this package.

// The generated code contains the comments of the .proto files; `buf lint` checks that they exist.
#![allow(missing_docs, unreachable_pub, clippy::all)]

#[cfg(feature = "services")]
mod codec;
#[cfg(feature = "json")]
pub mod json_fields;
pub mod reasons;
pub mod status;
mod yielding;

#[cfg(feature = "services")]
pub use codec::small_buffers;
pub use yielding::Yielding;

/// The public API.
pub mod v1 {
    include!("generated/millstream.v1.rs");
}

/// The API for administrators.
pub mod admin {
    pub mod v1 {
        include!("generated/millstream.admin.v1.rs");
    }
}

/// The protocol between nodes.
pub mod internal {
    pub mod v1 {
        include!("generated/millstream.internal.v1.rs");
    }
}

/// All files and their imports as an encoded `google.protobuf.FileDescriptorSet`, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!("generated/descriptors.bin");
