//! `src/generated` is checked in, so that programs that use the client library need not compile a code generator.
//! After a change of a `.proto` file, generate it again:
//!
//! `MILLSTREAM_GENERATE=1 cargo test -p millstream-proto --test generated`

use std::path::Path;
use std::{env, fs};

const GENERATED: &str = "src/generated";
const SERVICES: &str = r#"#[cfg(feature = "services")]"#;
const FILES: [&str; 8] = [
    "millstream/v1/errors.proto",
    "millstream/v1/session_service.proto",
    "millstream/v1/stream_service.proto",
    "millstream/v1/consumer_group_service.proto",
    "millstream/v1/batch_service.proto",
    "millstream/admin/v1/cluster_service.proto",
    "millstream/admin/v1/user_service.proto",
    "millstream/internal/v1/raft.proto",
];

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
        .emit_rerun_if_changed(false)
        .out_dir(out)
        .compile_fds(protox::compile(FILES, ["."]).expect("valid files"))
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
        assert!(same, "{GENERATED}/{} is out of date: see proto/tests/generated.rs", name.display());
    }
}
