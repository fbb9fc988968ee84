//! Libraries of functions, which clients have loaded (FUNCTION LOAD). They belong to the data set: a file has them, and a
//! replica gets them from its master.

use std::collections::BTreeMap;
use std::sync::Arc;

/// What a function can say of itself, in the order in which FUNCTION LIST tells it.
pub const FLAGS: [&str; 5] =
    ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

/// A function of a library.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LibraryFunction {
    /// Its name. Servers find it whatever the case of the letters is.
    pub name: String,
    /// What its author says about it.
    pub description: Option<Vec<u8>>,
    /// What it says of itself.
    pub flags: Vec<&'static str>,
}

/// A library: its text, and the functions that the text registers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Library {
    /// The text, with the line that names the library.
    pub code: Arc<[u8]>,
    /// The functions, in the order in which they were registered.
    pub functions: Vec<LibraryFunction>,
}

/// All libraries of a server, by their names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Libraries(pub BTreeMap<String, Library>);

impl Libraries {
    /// A function with the text of its library.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<(&Library, &LibraryFunction)> {
        let all = self.0.values().flat_map(|its| its.functions.iter().map(move |one| (its, one)));
        all.into_iter().find(|(_, function)| function.name.eq_ignore_ascii_case(name))
    }

    /// How many functions there are.
    #[must_use]
    pub fn functions(&self) -> usize {
        self.0.values().map(|library| library.functions.len()).sum()
    }

    /// Puts a library in, in the place of one with the same name.
    ///
    /// # Errors
    /// If another library has a function of the same name, which is told then.
    pub fn insert(&mut self, name: String, library: Library) -> Result<(), String> {
        let before = self.0.remove(&name);
        let taken = library.functions.iter().find(|function| self.find(&function.name).is_some());
        if let Some(taken) = taken.map(|function| function.name.clone()) {
            if let Some(before) = before {
                self.0.insert(name, before);
            }
            return Err(taken);
        }
        self.0.insert(name, library);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn library(functions: &[&str]) -> Library {
        let function = |name: &&str| LibraryFunction {
            name: (*name).into(),
            description: None,
            flags: vec![],
        };
        Library { code: b"".as_slice().into(), functions: functions.iter().map(function).collect() }
    }

    #[test]
    fn no_two_libraries_have_a_function_of_the_same_name() {
        let mut libraries = Libraries::default();
        assert_eq!(libraries.insert("a".into(), library(&["f", "g"])), Ok(()));
        assert_eq!(libraries.insert("b".into(), library(&["h", "G"])), Err("G".to_owned()));
        assert_eq!(libraries.insert("b".into(), library(&["h"])), Ok(()));
        assert_eq!(libraries.insert("a".into(), library(&["H"])), Err("H".to_owned()));
        assert_eq!(libraries.functions(), 3, "what was there stays");
        assert_eq!(libraries.insert("a".into(), library(&["f"])), Ok(()));
        assert!(libraries.find("F").is_some() && libraries.find("g").is_none());
    }
}
