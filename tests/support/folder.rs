//! Folders for the files of a test.

use std::{
    env, fs,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

/// Writes a secret or a private key to a file that only this user can read.
pub fn write_secret(file: impl AsRef<Path>, secret: impl AsRef<[u8]>) {
    fs::write(&file, secret).expect("the file can be written");
    #[cfg(unix)]
    fs::set_permissions(file, std::os::unix::fs::PermissionsExt::from_mode(0o600)).expect("the file is this user's");
}

/// An empty folder, which is removed when this is dropped.
pub struct Folder(pub PathBuf);

impl Folder {
    /// Creates a folder whose path contains this name.
    pub fn new(name: &str) -> Folder {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let folder = Folder(env::temp_dir().join(format!("chinwag-{name}-{}-{number}", std::process::id())));
        // what an earlier test process of this number has left
        let _ = fs::remove_dir_all(&folder.0);
        fs::create_dir_all(&folder.0).expect("a folder for temporary files");
        folder
    }

    /// The path as text.
    pub fn path(&self) -> &str {
        self.0.to_str().expect("a path in UTF-8")
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
