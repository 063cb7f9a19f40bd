//! The keys of a node: read from files, and changed while it runs.
//!
//! No secret is in the configuration that nodes send each other, in an argument, or in the environment of a process. A node that was
//! started by another reads the same file, or the first line of its standard input.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use chinwag_protocol::{
    auth::{Key, KeyId, KeyRole, Keyring, KeyringError},
    sync::{Mutex, RwLock},
};

use crate::{private::check_secret_file, replace::replace_file, text::read_text};

/// The environment variable that names the file of the cluster's secret, for the program `chinwag`. Processes that a node starts do
/// not get it.
pub(crate) const SECRET_FILE: &str = "CHINWAG_SECRET_FILE";

/// The size of the largest file with secrets, in bytes.
const MAX_FILE_BYTES: u64 = 64 << 10;

/// Where the secrets of a node are. Its connections to other nodes are then encrypted.
///
/// ```
/// let mut config = chinwag::Config::default();
/// config.secrets.file = Some("cluster.key".into());
/// assert!(config.is_protected());
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SecretsConfig {
    /// The file with the secret of the cluster, which all of its nodes have.
    pub file: Option<PathBuf>,
    /// The secret of the cluster, instead of a file.
    pub ring: Option<Keyring>,
    /// The file with the secrets of programs that may call every service and are no nodes.
    pub tools: Option<PathBuf>,
    /// The file with the secrets of programs that may only read what the node says of itself.
    pub readers: Option<PathBuf>,
}

impl SecretsConfig {
    /// Reads the keys of the cluster, or returns `None` if there is no secret.
    ///
    /// # Errors
    /// [`SecretError`] if the file cannot be read, or has no valid secret.
    ///
    /// ```
    /// let keys = chinwag::SecretsConfig::default().read().unwrap();
    /// assert!(keys.is_none(), "there is no secret");
    /// ```
    pub fn read(&self) -> Result<Option<Keyring>, SecretError> {
        match (&self.ring, &self.file) {
            (Some(ring), _) => Ok(Some(ring.clone())),
            (None, Some(file)) => read(file, KeyRole::Cluster).map(Some),
            (None, None) => Ok(None),
        }
    }
}

/// Why the secrets of a node cannot be used. It never shows a secret.
///
/// ```
/// let mut secrets = chinwag::SecretsConfig::default();
/// secrets.file = Some("/no/such/file".into());
/// let error = secrets.read().unwrap_err();
/// assert!(matches!(error, chinwag::SecretError::Unread(..)), "{error}");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SecretError {
    /// The file cannot be read, or is open to every user.
    #[error("cannot use the secret file {file}: {1}", file = .0.display())]
    Unread(PathBuf, String),
    /// The file has no valid secret.
    #[error("the secret file {file} is not valid: {1}", file = .0.display())]
    File(PathBuf, #[source] KeyringError),
    /// The secret is not valid.
    #[error("the secret is not valid: {0}")]
    Secret(#[source] KeyringError),
    /// There are secrets for tools or readers, and none for the cluster.
    #[error("a secret of tools or readers protects nothing without the cluster's; --secret-file names its file")]
    NoCluster,
}

/// Reads a file of secrets.
pub(crate) fn read(file: &Path, role: KeyRole) -> Result<Keyring, SecretError> {
    let unread = |why: &dyn std::fmt::Display| SecretError::Unread(file.to_owned(), why.to_string());
    let opened = fs::File::open(file).map_err(|why| unread(&why))?;
    let text = read_text(opened, MAX_FILE_BYTES).map_err(|why| unread(&why))?;
    let ring = Keyring::parse(&text, role).map_err(|why| SecretError::File(file.to_owned(), why))?;
    check_secret_file(file).map_err(|why| unread(&why))?;
    Ok(ring)
}

/// The keys that a node uses and accepts. Its transports and its server share them.
#[derive(Debug)]
pub(crate) struct Keys {
    cluster: RwLock<Arc<Keyring>>,
    /// The keys of tools and readers.
    others: RwLock<Vec<Key>>,
    /// The files of tools and readers.
    files: Vec<(PathBuf, KeyRole)>,
    file: Option<PathBuf>,
    /// What the file of the cluster contained when it was last read or written. The node can have other keys, if it could not write them.
    in_file: Mutex<Option<Keyring>>,
    /// Whether the file has the keys of the cluster.
    is_saved: AtomicBool,
    /// Held while the keys change, because the file changes with them.
    changing: Mutex<()>,
}

/// Reads the keys of tools and readers.
fn read_others(cluster: &Keyring, files: &[(PathBuf, KeyRole)]) -> Result<Vec<Key>, SecretError> {
    let mut others: Vec<Key> = Vec::new();
    for (file, role) in files {
        for key in read(file, *role)?.keys() {
            // a reader with the secret of the cluster would have all rights
            if cluster.find(key.id()).is_some() || others.iter().any(|other| other.id() == key.id()) {
                return Err(SecretError::File(file.clone(), KeyringError::Twice(key.id())));
            }
            others.push(key.clone());
        }
    }
    Ok(others)
}

/// How a child of this node gets the secret of the cluster.
#[derive(Debug)]
pub(crate) enum Inherited {
    File(PathBuf),
    /// The text of a file, on one line.
    Line(String),
}

impl Keys {
    /// Keys without a file.
    pub(crate) fn new(cluster: Keyring) -> Keys {
        Keys {
            cluster: RwLock::new(Arc::new(cluster)),
            others: RwLock::default(),
            files: Vec::new(),
            file: None,
            in_file: Mutex::default(),
            is_saved: AtomicBool::new(false),
            changing: Mutex::new(()),
        }
    }

    /// Reads the keys of a node. Returns `None` if it has none.
    pub(crate) fn open(config: &SecretsConfig) -> Result<Option<Arc<Keys>>, SecretError> {
        let cluster = match config.read()? {
            Some(cluster) => cluster,
            None if config.tools.is_some() || config.readers.is_some() => return Err(SecretError::NoCluster),
            None => return Ok(None),
        };
        let files = [(&config.tools, KeyRole::Tool), (&config.readers, KeyRole::Reader)];
        let files = files.into_iter().filter_map(|(file, role)| Some((file.clone()?, role))).collect::<Vec<_>>();
        let others = read_others(&cluster, &files)?;
        let file = if config.ring.is_none() { config.file.clone() } else { None };
        Ok(Some(Arc::new(Keys {
            others: RwLock::new(others),
            files,
            is_saved: AtomicBool::new(file.is_some()),
            in_file: Mutex::new(file.is_some().then(|| cluster.clone())),
            file,
            ..Keys::new(cluster)
        })))
    }

    /// Reads the files again, and uses the keys of those that have changed. Returns these files. The disk may block.
    ///
    /// # Errors
    /// [`SecretError`] if a file cannot be read or is not valid. The node then keeps all of its keys.
    pub(crate) fn read_again(&self) -> Result<Vec<PathBuf>, SecretError> {
        let _changing = self.changing.lock();
        let mut in_file = self.in_file.lock();
        let read_now = self.file.as_deref().map(|file| read(file, KeyRole::Cluster)).transpose()?;
        // a file that was not changed can be older than the keys of the node
        let changed_ring = read_now.clone().filter(|ring| Some(ring) != in_file.as_ref());
        let cluster = changed_ring.clone().map_or_else(|| self.cluster(), Arc::new);
        let now = read_others(&cluster, &self.files)?;
        let mut others = self.others.write();
        let of = |keys: &[Key], role| keys.iter().filter(|key| key.role() == role).cloned().collect::<Vec<Key>>();
        let changed = self.files.iter().filter(|(_, role)| of(&now, *role) != of(&others, *role));
        let mut changed: Vec<PathBuf> = changed.map(|(file, _)| file.clone()).collect();
        *others = now;
        if changed_ring.is_some() {
            changed.extend(self.file.clone());
            self.is_saved.store(true, Ordering::Release);
            *self.cluster.write() = cluster;
        }
        *in_file = read_now;
        Ok(changed)
    }

    /// The keys of the cluster. The first one opens connections.
    pub(crate) fn cluster(&self) -> Arc<Keyring> {
        self.cluster.read().clone()
    }

    /// The key with this id.
    pub(crate) fn find(&self, id: KeyId) -> Option<Key> {
        if let Some(key) = self.cluster.read().find(id) {
            return Some(key.clone());
        }
        let others = self.others.read();
        others.iter().find(|key| key.id() == id).cloned()
    }

    /// Whether the key with this id is accepted, and for this role.
    pub(crate) fn accepts(&self, id: KeyId, role: KeyRole) -> bool {
        let is_same = |key: &Key| key.id() == id && key.role() == role;
        self.cluster.read().keys().iter().any(is_same) || self.others.read().iter().any(is_same)
    }

    /// Whether new connections are opened with the key with this id.
    pub(crate) fn is_in_use(&self, id: KeyId) -> bool {
        self.cluster.read().signing().is_some_and(|key| key.id() == id)
    }

    /// Changes the keys of the cluster, and writes them to their file. Returns whether the file has them. The disk may block.
    pub(crate) fn change<T>(
        &self,
        change: impl FnOnce(&mut Keyring) -> Result<T, KeyringError>,
    ) -> Result<(T, bool), KeyringError> {
        let _changing = self.changing.lock();
        let before = self.cluster();
        let mut ring = Keyring::clone(&before);
        let changed = change(&mut ring)?;
        if ring != *before || !self.is_saved.load(Ordering::Acquire) {
            let saved = self.file.as_deref().map(|file| write(file, &ring.to_text()));
            if let (Some(Err(why)), Some(file)) = (&saved, &self.file) {
                log::warn!(
                    target: "chinwag::node", cause:% = why;
                    "cannot write the keys to {}, so this node has its old ones after a restart: {why}", file.display()
                );
            }
            let is_saved = matches!(saved, Some(Ok(())));
            if is_saved {
                *self.in_file.lock() = Some(ring.clone());
            }
            self.is_saved.store(is_saved, Ordering::Release);
            *self.cluster.write() = Arc::new(ring);
        }
        Ok((changed, self.is_saved.load(Ordering::Acquire)))
    }

    /// How a child of this node gets the secret.
    pub(crate) fn inherited(&self) -> Inherited {
        match &self.file {
            Some(file) if self.is_saved.load(Ordering::Acquire) => Inherited::File(file.clone()),
            _ => Inherited::Line(self.cluster().to_text().replace('\n', " ")),
        }
    }
}

/// Replaces a file by one that only its owner can read.
pub(crate) fn write(file: &Path, text: &str) -> io::Result<()> {
    // the file may be a link to one that several programs use
    let file = fs::canonicalize(file).unwrap_or_else(|_| file.to_owned());
    let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    // several programs may write it at once, each under a name of its own
    let new = file.with_file_name(format!(".{name}.{:016x}", rand::random::<u64>()));
    #[cfg(unix)]
    if let Ok(old) = file.metadata() {
        use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};

        let written = replace_file(&file, &new, text.as_bytes())?;
        // The file's owner and group keep their access. A user who may not give it to them gives no other group access.
        if fchown(&written, Some(old.uid()), Some(old.gid())).is_ok() {
            written.set_permissions(fs::Permissions::from_mode(old.mode() & 0o660))?;
        }
        return Ok(());
    }
    replace_file(&file, &new, text.as_bytes()).map(drop)
}
