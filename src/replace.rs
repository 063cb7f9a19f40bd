//! Changes to files that outlast a crash of the machine: the keys of a node, its state, and the values of its store.
//!
//! A name is on the disk only once its folder is synchronized.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::Path,
};

use crate::private;

/// Replaces `file`, or creates it. If the process or the machine crashes, the file has its old or its new content, and once this
/// has returned, its new one.
///
/// The content is first written to `new`, a file in the same folder. A crash can leave it there. Returns the file, open for reading
/// and writing. Only its owner can open it.
pub(crate) fn replace_file(file: &Path, new: &Path, content: &[u8]) -> io::Result<File> {
    // Somebody may have opened a file that a crash has left, or put a link there. If it cannot be removed, the next step fails.
    let _ = fs::remove_file(new);
    let replace = || -> io::Result<File> {
        let mut out = private::file_options().read(true).write(true).create_new(true).open(new)?;
        out.write_all(content)?;
        // otherwise the new name could reach the disk before the content does
        out.sync_all()?;
        fs::rename(new, file)?;
        sync_folder(file)?;
        Ok(out)
    };
    let replaced = replace();
    if replaced.is_err() {
        // it may not have been created, or have its final name
        let _ = fs::remove_file(new);
    }
    replaced
}

/// Removes a file, so that it does not return after a crash.
pub(crate) fn remove_file(file: &Path) -> io::Result<()> {
    fs::remove_file(file)?;
    sync_folder(file)
}

/// Creates a folder and those above it, unless they exist, so that a crash does not lose them with the files in them.
pub(crate) fn create_folder(folder: &Path) -> io::Result<()> {
    let is_missing = |folder: &&Path| !folder.as_os_str().is_empty() && !folder.exists();
    let missing: Vec<&Path> = folder.ancestors().take_while(is_missing).collect();
    private::create_folders(folder)?;
    missing.into_iter().try_for_each(sync_folder)
}

/// Checks without a change that this process can create a folder, or write into it if it exists.
pub(crate) fn check_folder(folder: &Path) -> io::Result<()> {
    let existing = folder.ancestors().find(|folder| folder.symlink_metadata().is_ok()).unwrap_or(Path::new("."));
    if !existing.metadata()?.is_dir() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    #[cfg(unix)]
    {
        use nix::unistd::{AccessFlags, access};
        access(existing, AccessFlags::W_OK | AccessFlags::X_OK)?;
        // some file systems state no size
        if nix::sys::statvfs::statvfs(existing).is_ok_and(|disk| disk.blocks() > 0 && disk.blocks_available() == 0) {
            return Err(io::ErrorKind::StorageFull.into());
        }
    }
    Ok(())
}

/// Brings the names in the folder of a file to the disk.
fn sync_folder(file: &Path) -> io::Result<()> {
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    // not every system can open a folder or synchronize it
    let Ok(folder) = File::open(folder) else { return Ok(()) };
    folder.sync_all().or_else(|why| if why.kind() == io::ErrorKind::InvalidInput { Ok(()) } else { Err(why) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_cannot_be_replaced_stays_and_nothing_else_is_left() {
        let folder = std::env::temp_dir().join(format!("chinwag-replace-{}", std::process::id()));
        create_folder(&folder.join("folder")).unwrap();
        let file = folder.join("file");
        let new = folder.join("file.new");
        // a crash has left the second one
        fs::write(&new, "half of a long text").unwrap();
        for content in ["old", "new"] {
            replace_file(&file, &new, content.as_bytes()).unwrap();
            assert_eq!(fs::read_to_string(&file).unwrap(), content);
        }
        assert!(replace_file(&folder.join("folder"), &new, b"text").is_err());
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2);
        remove_file(&file).unwrap();
        assert_eq!(remove_file(&file).unwrap_err().kind(), io::ErrorKind::NotFound);
        fs::remove_dir_all(&folder).unwrap();
    }
}
