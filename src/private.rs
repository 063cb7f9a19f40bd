//! Keeps the files of a node from the other users of its machine.
//!
//! | what | rule |
//! |---|---|
//! | a new file or folder | only its owner has access, whatever the umask allows |
//! | a file or folder that a node has named itself | the node tightens its mode at each start |
//! | a folder that a node is given | it stays as it is, because it can have other uses |
//! | a secret or a private key that is open to everybody | it is refused, unless this user cannot change its mode |
//!
//! Windows has no such modes. A file there inherits the rights of its folder.
#![cfg_attr(not(unix), allow(unused_mut, unused_variables, reason = "only Unix has modes"))]

#[cfg(unix)]
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::{
    fs::{DirBuilder, OpenOptions},
    io,
    path::Path,
};

/// Returns the options for a file that only its owner can use, if they create it.
pub(crate) fn file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    options.mode(0o600);
    options
}

/// Creates a folder and those above it, unless they exist. Only their owner can enter the new ones.
pub(crate) fn create_folders(folder: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    builder.mode(0o700);
    builder.recursive(true).create(folder)
}

/// Takes all rights on a file or a folder from everybody but its owner, if it exists. The target of a link stays as it is.
pub(crate) fn tighten(path: &Path) {
    #[cfg(unix)]
    if let Ok(found) = path.symlink_metadata()
        && !found.is_symlink()
        && found.mode() & 0o077 != 0
        && let Err(why) = std::fs::set_permissions(path, std::fs::Permissions::from_mode(found.mode() & !0o077))
    {
        log::warn!(target: "chinwag::node", cause:% = why; "{} stays open to other users: {why}", path.display());
    }
}

/// Checks the mode of a file with a secret or a private key.
///
/// A secret that Kubernetes or Docker mounts is readable for everybody in the container. It passes with a warning, because it belongs
/// to another user or lies on a read-only file system.
///
/// # Errors
/// [`io::ErrorKind::PermissionDenied`] if every user can read or change the file, and this user could prevent that.
pub fn check_secret_file(file: &Path) -> io::Result<()> {
    #[cfg(unix)]
    {
        use nix::sys::statvfs::{FsFlags, statvfs};

        let found = file.metadata()?;
        // other users cannot open a pipe or a file without a name, which `/dev/fd/3` can stand for
        if !found.is_file() || found.nlink() == 0 || found.mode() & 0o006 == 0 {
            return Ok(());
        }
        let access = if found.mode() & 0o004 == 0 { "change" } else { "read" };
        let user = nix::unistd::geteuid();
        let is_owner = user.is_root() || user.as_raw() == found.uid();
        let shown = file.display();
        if is_owner && !statvfs(file)?.flags().contains(FsFlags::ST_RDONLY) {
            let name = file.to_string_lossy();
            let word = shlex::try_quote(&name).map_err(io::Error::other)?;
            let why = format!("every user of this machine can {access} it; `chmod 600 {word}` closes it");
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        log::warn!(
            target: "chinwag::node",
            "every user of this machine or container can {access} the secret in {shown}, and this user cannot change its mode"
        );
    }
    Ok(())
}
