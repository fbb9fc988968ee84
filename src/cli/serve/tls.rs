//! `sim serve --tls`: enables TLS and writes the certificate that clients must trust.

use std::path::PathBuf;

use tempfile::TempDir;

use crate::cli::args::ServeArgs;
use crate::cli::error::{CliError, CliResult};
use crate::live::LiveCluster;

/// The file that holds the certificate of the generated authority.
pub(super) struct CaCertFile {
    pub(super) path: PathBuf,
    /// The temporary directory of the file, which is removed with this value.
    _directory: Option<TempDir>,
}

/// Makes the nodes require TLS.
#[cfg(feature = "tls")]
pub(super) fn enable(args: &ServeArgs, server: &mut LiveCluster<'_>) -> CliResult<CaCertFile> {
    use crate::cli::output::{OutputFile, OutputKind};
    use crate::live::CertificateAuthority;

    /// The first line of the file. It protects other certificates from being overwritten.
    const HEADER: &str = "# The certificate authority of one run of sim serve\n";
    const CA_CERT_FILES: OutputKind = OutputKind {
        name: "a certificate from `sim serve`",
        matches: |text| text.starts_with(HEADER),
    };

    let failed = |error| CliError::Create { name: "the TLS certificate".to_owned(), error };
    let (path, directory) = match &args.tls_ca {
        Some(path) => (path.clone(), None),
        None => {
            let directory = TempDir::with_prefix("sim-tls-").map_err(failed)?;
            (directory.path().join("ca.pem"), Some(directory))
        }
    };

    let authority = CertificateAuthority::generate().map_err(failed)?;
    OutputFile::at(&path, CA_CERT_FILES)?
        .write(|out| write!(out, "{HEADER}{}", authority.pem()))?;
    server.require_tls(authority);

    // The command may change its working directory.
    Ok(CaCertFile { path: std::path::absolute(path).map_err(failed)?, _directory: directory })
}

/// Reports that this build has no TLS.
#[cfg(not(feature = "tls"))]
pub(super) fn enable(_: &ServeArgs, _: &mut LiveCluster<'_>) -> CliResult<CaCertFile> {
    let message = "this build of `sim` does not support TLS";
    let hint = "build with `--features tls`, or use the packages from `release/build`";
    Err(CliError::usage(message, hint))
}
