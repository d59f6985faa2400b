//! A building block for file systems that change a few operations of the real one.

/// Implements the named methods of `Fs` by calling `RealFs`.
macro_rules! delegate_to_real_fs {
    ($($method:ident),+) => { $(delegate_to_real_fs!(@ $method);)+ };
    (@ create_dir_all) => { delegate_to_real_fs!(@ create_dir_all(path) -> ()); };
    (@ list) => { delegate_to_real_fs!(@ list(path) -> Vec<String>); };
    (@ exists) => { delegate_to_real_fs!(@ exists(path) -> bool); };
    (@ rename) => { delegate_to_real_fs!(@ rename(from, to) -> ()); };
    (@ remove_file) => { delegate_to_real_fs!(@ remove_file(path) -> ()); };
    (@ remove_dir_all) => { delegate_to_real_fs!(@ remove_dir_all(path) -> ()); };
    (@ sync_dir) => { delegate_to_real_fs!(@ sync_dir(path) -> ()); };
    (@ free_bytes) => { delegate_to_real_fs!(@ free_bytes(path) -> u64); };
    (@ lock) => { delegate_to_real_fs!(@ lock(path) -> Box<dyn Send + Sync>); };
    (@ $method:ident($($path:ident),+) -> $output:ty) => {
        fn $method(&self, $($path: &std::path::Path),+) -> std::io::Result<$output> {
            millstream_node::world::Fs::$method(&millstream_node::world::RealFs, $($path),+)
        }
    };
}

pub(crate) use delegate_to_real_fs;
