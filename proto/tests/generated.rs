//! `src/generated` is checked in, so that programs that use the client library need not compile a code generator.
//! After a change of a `.proto` file, run `proto/generate.sh`.

use std::path::Path;
use std::{env, fs};

use prost_types::{DescriptorProto, FileDescriptorSet};

const GENERATED: &str = "src/generated";
const SERVICES: &str = r#"#[cfg(feature = "services")]"#;
pub(crate) const FILES: [&str; 14] = [
    "millstream/v1/errors.proto",
    "millstream/v1/session_service.proto",
    "millstream/v1/stream_service.proto",
    "millstream/v1/consumer_group_service.proto",
    "millstream/v1/batch_service.proto",
    "millstream/v1/delivery_service.proto",
    "millstream/v1/defaults_service.proto",
    "millstream/v1/diagnostics_service.proto",
    "millstream/v1/quota_service.proto",
    "millstream/v1/value_service.proto",
    "millstream/admin/v1/cluster_service.proto",
    "millstream/admin/v1/user_service.proto",
    "millstream/admin/v1/archive_service.proto",
    "millstream/internal/v1/raft.proto",
];

/// The highest field number in the Rust struct `GetStatusResponse`.
const STATUS_FIELD_MAX: i32 = 34;
const STATUS_EXTENSION: &str = ".millstream.admin.v1.StatusExtension";

/// Moves the newer fields of `GetStatusResponse` to a message of their own. The client library exports the struct as
/// `NodeStatus`, so a new field in it would break programs that list all fields.
fn split_status(mut files: FileDescriptorSet) -> FileDescriptorSet {
    let file = files.file.iter_mut().find(|file| file.name().ends_with("cluster_service.proto")).expect("the file");
    let status = file.message_type.iter().position(|message| message.name() == "GetStatusResponse").expect("defined");
    let fields = &mut file.message_type[status].field;
    let kept = fields.iter().take_while(|field| field.number() <= STATUS_FIELD_MAX).count();
    let field = fields.split_off(kept);
    // The comments move too. The path of a field is [4, index of the message, 2, index of the field].
    let extension = file.message_type.len() as i32;
    let locations = &mut file.source_code_info.as_mut().expect("comments").location;
    for location in locations.iter_mut() {
        if let [4, message, 2, field, ..] = &mut location.path[..]
            && *message == status as i32
            && kept as i32 <= *field
        {
            (*message, *field) = (extension, *field - kept as i32);
        }
    }
    let comment = " The fields of GetStatusResponse that its Rust struct lacks.\n Decode it from the same bytes, or append its \
                   encoding to that of the struct.";
    locations.push(prost_types::source_code_info::Location {
        path: vec![4, extension],
        leading_comments: Some(comment.to_owned()),
        ..Default::default()
    });
    let name = STATUS_EXTENSION.rsplit('.').next().map(str::to_owned);
    file.message_type.push(DescriptorProto { name, field, ..Default::default() });
    files
}

/// The highest number in the Rust enum `ErrorReason`.
const REASON_MAX: i32 = 29;

/// The client library exports `ErrorReason`, so a new variant would break programs that match all of them. The newer reasons
/// are constants in `src/reasons.rs`.
fn without_newer_reasons(mut files: FileDescriptorSet) -> FileDescriptorSet {
    let mut enums = files.file.iter_mut().flat_map(|file| &mut file.enum_type);
    let reasons = enums.find(|it| it.name() == "ErrorReason").expect("defined");
    reasons.value.retain(|value| value.number() <= REASON_MAX);
    files
}

/// Compiles with protox, so that `protoc` is not needed.
fn generate(out: &Path) {
    // Encoded by the compiler itself: prost's types would drop the error traits, which are custom options.
    let mut compiler = protox::Compiler::new(["."]).expect("the folder exists");
    compiler.include_imports(true).include_source_info(false).open_files(FILES).expect("valid files");
    fs::write(out.join("descriptors.bin"), compiler.encode_file_descriptor_set()).expect("written");

    tonic_prost_build::configure()
        .bytes(".")
        // In order, so that equal messages are equal bytes.
        .btree_map(".")
        .codec_path("crate::codec::SmallBuffers")
        .build_transport(false)
        .client_mod_attribute(".", SERVICES)
        .server_mod_attribute(".", SERVICES)
        .message_attribute(STATUS_EXTENSION, "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.HealthFacts", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.AcceptProblemRequest", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.AcceptProblemResponse", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.StreamSize", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.FinishUpgradeRequest", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.FinishUpgradeResponse", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.FinalizeDeletionsRequest", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.FinalizeDeletionsResponse", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.GetDeletionsRequest", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.GetDeletionsResponse", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.StreamWithCopies", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.GetBugReportRequest", "#[non_exhaustive]")
        .message_attribute(".millstream.admin.v1.GetBugReportResponse", "#[non_exhaustive]")
        .enum_attribute(".millstream.admin.v1.AcceptableProblem", "#[non_exhaustive]")
        .emit_rerun_if_changed(false)
        .out_dir(out)
        .compile_fds(without_newer_reasons(split_status(protox::compile(FILES, ["."]).expect("valid files"))))
        .expect("generated");
}

#[test]
fn the_generated_code_is_up_to_date() {
    if env::var_os("MILLSTREAM_GENERATE").is_some() {
        return generate(Path::new(GENERATED));
    }
    let out = tempfile::tempdir().expect("a folder");
    generate(out.path());
    for file in fs::read_dir(out.path()).expect("readable") {
        let name = file.expect("readable").file_name();
        let (new, old) = (fs::read(out.path().join(&name)), fs::read(Path::new(GENERATED).join(&name)));
        let same = new.expect("readable") == old.unwrap_or_default();
        assert!(same, "{GENERATED}/{} is out of date: run proto/generate.sh", name.display());
    }
}
