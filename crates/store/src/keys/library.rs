//! Function libraries loaded with FUNCTION LOAD. They are part of the dataset, so they are saved
//! and replicated.

use std::collections::BTreeMap;
use std::sync::Arc;

/// The function flags, in the order FUNCTION LIST reports them.
#[cfg(feature = "scripts")]
pub(crate) const FLAGS: [&str; 5] =
    ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LibraryFunction {
    /// The function name. Lookups are case-insensitive.
    pub name: String,
    pub description: Option<Vec<u8>>,
    pub flags: Vec<&'static str>,
}

/// A library's source code and the functions it registers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FunctionLibrary {
    /// The source code, including the shebang line.
    pub code: Arc<[u8]>,
    /// The functions, in registration order.
    pub functions: Vec<LibraryFunction>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Libraries(pub BTreeMap<String, FunctionLibrary>);

impl Libraries {
    /// Finds a function and its library by name, ignoring case.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<(&FunctionLibrary, &LibraryFunction)> {
        for library in self.0.values() {
            for function in &library.functions {
                if function.name.eq_ignore_ascii_case(name) {
                    return Some((library, function));
                }
            }
        }
        None
    }

    /// Returns the total number of functions.
    #[must_use]
    pub fn function_count(&self) -> usize {
        self.0.values().map(|library| library.functions.len()).sum()
    }

    /// Inserts a library, replacing any library with the same name.
    ///
    /// # Errors
    /// Fails with the function's name if another library already defines it.
    pub fn insert(&mut self, name: String, library: FunctionLibrary) -> Result<(), String> {
        // The functions of the replaced library must not count as conflicts.
        let replaced = self.0.remove(&name);
        let conflict =
            library.functions.iter().find(|function| self.find(&function.name).is_some());
        if let Some(function) = conflict {
            if let Some(replaced) = replaced {
                self.0.insert(name, replaced);
            }
            return Err(function.name.clone());
        }

        self.0.insert(name, library);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn library(functions: &[&str]) -> FunctionLibrary {
        let function = |name: &&str| LibraryFunction {
            name: (*name).into(),
            description: None,
            flags: vec![],
        };
        FunctionLibrary {
            code: b"".as_slice().into(),
            functions: functions.iter().map(function).collect(),
        }
    }

    #[test]
    fn function_names_are_unique_across_libraries() {
        let mut libraries = Libraries::default();
        assert_eq!(libraries.insert("a".into(), library(&["f", "g"])), Ok(()));
        assert_eq!(libraries.insert("b".into(), library(&["h", "G"])), Err("G".to_owned()));
        assert_eq!(libraries.insert("b".into(), library(&["h"])), Ok(()));
        assert_eq!(libraries.insert("a".into(), library(&["H"])), Err("H".to_owned()));
        assert_eq!(libraries.function_count(), 3, "a failed insert changes nothing");
        assert_eq!(libraries.insert("a".into(), library(&["f"])), Ok(()));
        assert!(libraries.find("F").is_some() && libraries.find("g").is_none());
    }
}
