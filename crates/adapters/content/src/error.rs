use std::io;

/// Why a layer cannot be used. Messages say what to do, and hold no URL: those of rule vendors contain licence keys.
#[derive(Debug, thiserror::Error)]
pub enum ContentError {
    #[error("larger than {} MiB; make it smaller or raise content.maxMiB", .0 >> 20)]
    TooLarge(u64),
    #[error("more than {0} files; remove some")]
    TooManyFiles(usize),
    #[error("{path:?} {problem}; remove it")]
    Entry { path: String, problem: &'static str },
    #[error("it contains no file")]
    Empty,
    #[error("not found in {0}; push it there or correct customContent.reference")]
    NotFound(String),
    #[error("{0} denied access; check the reference and content.registrySecret")]
    Denied(String),
    #[error(
        "cannot download it: {0}; check the server; on a cluster, allow it in network.content (NetworkPolicy trawl-content)"
    )]
    Download(String),
    #[error(
        "the proxy is unavailable or has refused the server: {0}; check content.proxy, and network.content (NetworkPolicy trawl-content)"
    )]
    Proxy(String),
    #[error("its SHA-256 is not the pinned one; it is corrupt or has changed")]
    HashMismatch,
    #[cfg(feature = "download")]
    #[error("its signature is not valid for the pinned key: {0}")]
    Signature(#[from] minisign_verify::Error),
    #[error("{0}")]
    Invalid(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

#[cfg(feature = "download")]
impl From<reqwest::Error> for ContentError {
    fn from(error: reqwest::Error) -> Self {
        Self::download(&error.without_url())
    }
}

#[cfg(feature = "download")]
impl ContentError {
    pub(crate) fn download(error: &dyn std::error::Error) -> Self {
        let causes = std::iter::successors(Some(error), |error| (*error).source());
        let texts: Vec<_> = causes.map(ToString::to_string).collect();
        let cause = texts.last().cloned().unwrap_or_default();
        // hyper-util does not export the type of these errors.
        match texts.iter().any(|text| text.starts_with("tunnel error")) {
            true => Self::Proxy(cause),
            false => Self::Download(cause),
        }
    }
}
