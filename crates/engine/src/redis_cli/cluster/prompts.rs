//! Interactive prompts (cli §2.9).

use super::{ClusterManager, EarlyExit, Host};
use crate::redis_cli::host::Echo;

impl<H: Host> ClusterManager<'_, H> {
    /// Prompts for confirmation and returns true if the input is `yes`.
    pub(super) async fn confirm(&mut self, question: &str) -> bool {
        self.print(format!("{question} (type 'yes' to accept): "));
        self.read_yes().await
    }

    /// Reads up to four bytes and returns true if they start with `yes`.
    pub(super) async fn read_yes(&mut self) -> bool {
        self.host.read(4, Echo::Plain).await.starts_with(b"yes")
    }

    /// Prompts for a line of text with a single read of up to `limit` bytes.
    ///
    /// The last byte read is always dropped. If that byte is not a newline, the rest of the line is
    /// discarded along with any other buffered input.
    pub(super) async fn prompt(
        &mut self,
        question: &str,
        limit: usize,
    ) -> Result<String, EarlyExit> {
        self.print(question);
        let mut answer = self.host.read(limit, Echo::Plain).await;
        match answer.pop() {
            // At EOF, redis-cli repeats the prompt in an infinite loop.
            None => return Err(EarlyExit::PromptAtEof(question.trim_end().to_owned())),
            Some(b'\n') => {}
            Some(_) => self.skip_line().await,
        }
        // redis-cli treats the input as a C string, so it ends at the first NUL.
        let end = answer.iter().position(|&byte| byte == 0).unwrap_or(answer.len());
        Ok(String::from_utf8_lossy(&answer[..end]).into_owned())
    }

    async fn skip_line(&mut self) {
        loop {
            let skipped = self.host.read(4096, Echo::Plain).await;
            if skipped.is_empty() || skipped.contains(&b'\n') {
                return;
            }
        }
    }
}
