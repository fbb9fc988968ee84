//! File contents that are generated lazily.

use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, LazyLock};

type TextGenerator = Box<dyn FnOnce() -> Arc<str> + Send>;

/// The contents of a nodes.conf file, shared between clones. The file is usually overwritten before
/// it is read, so the text is only generated on first access.
#[derive(Clone)]
pub struct FileText(Arc<LazyLock<Arc<str>, TextGenerator>>);

impl FileText {
    /// Creates a `FileText` that calls `make` on first access.
    #[must_use]
    pub fn lazy(make: impl FnOnce() -> String + Send + 'static) -> FileText {
        FileText(Arc::new(LazyLock::new(Box::new(|| make().into()))))
    }
}

impl Deref for FileText {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl From<Arc<str>> for FileText {
    fn from(text: Arc<str>) -> FileText {
        FileText(Arc::new(LazyLock::new(Box::new(|| text))))
    }
}

impl From<&str> for FileText {
    fn from(text: &str) -> FileText {
        Arc::<str>::from(text).into()
    }
}

impl From<String> for FileText {
    fn from(text: String) -> FileText {
        Arc::<str>::from(text).into()
    }
}

impl PartialEq for FileText {
    fn eq(&self, other: &FileText) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || **self == **other
    }
}

impl Eq for FileText {}

impl fmt::Debug for FileText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};

    #[test]
    fn text_is_generated_lazily_and_once() {
        let made = Arc::new(AtomicU32::new(0));
        let text = || {
            let made = Arc::clone(&made);
            FileText::lazy(move || format!("text {}", made.fetch_add(1, Ordering::Relaxed)))
        };
        let (unread, read) = (text(), text());
        let copy = read.clone();
        assert_eq!((&*read, &*copy), ("text 0", "text 0"));
        assert!(copy == read && copy == "text 0".into());
        drop(unread);
        assert_eq!(made.load(Ordering::Relaxed), 1);
    }
}
