//! Translates POSIX basic and extended regular expressions to `regex_automata` syntax.
//!
//! The dialects differ in three ways: which operators need a backslash (`a\|b` or `a|b`), where
//! `^`, `$` and `*` are treated as literals, and how bracket expressions are parsed. POSIX bracket
//! expressions do not support escapes.

use std::iter::Peekable;
use std::str::Chars;

/// The dialect of a pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Syntax {
    /// Operators such as `\(`, `\|` and `\+` need a backslash.
    #[default]
    Basic,
    /// Operators such as `(`, `|` and `+` are written without a backslash.
    Extended,
    /// Every character is a literal.
    Fixed,
}

/// A token of a pattern, classified according to the dialect.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Token {
    Operator(char),
    Literal(char),
    /// An escape such as `\w` or `\b`, with its translation.
    Class(&'static str),
}

/// Translates a pattern to `regex_automata` syntax.
///
/// # Errors
/// Returns an error message if the pattern is invalid or unsupported.
pub(super) fn translate(pattern: &str, syntax: Syntax) -> Result<String, &'static str> {
    let mut translator = Translator {
        syntax,
        chars: pattern.chars().peekable(),
        out: String::new(),
        groups: Vec::new(),
        last_atom: None,
    };
    while let Some(token) = translator.token()? {
        translator.emit(token)?;
    }

    if !translator.groups.is_empty() {
        return Err("unclosed parenthesis");
    }
    Ok(translator.out)
}

struct Translator<'p> {
    syntax: Syntax,
    chars: Peekable<Chars<'p>>,
    out: String,
    /// The offsets in `out` of the open groups.
    groups: Vec<usize>,
    /// The offset in `out` of the last atom, which a repetition operator would apply to. `None` at
    /// the start of an expression.
    last_atom: Option<usize>,
}

impl Translator<'_> {
    /// Reads the next character or backslash escape.
    ///
    /// In POSIX basic syntax, `(`, `{`, `|` and the like are operators only when escaped. In
    /// extended syntax, it is the reverse.
    fn token(&mut self) -> Result<Option<Token>, &'static str> {
        let Some(c) = self.chars.next() else { return Ok(None) };
        let is_extended = self.syntax == Syntax::Extended;
        Ok(Some(match c {
            _ if self.syntax == Syntax::Fixed => Token::Literal(c),
            '\\' => match self.chars.next() {
                None => return Err("trailing backslash"),
                Some(c @ ('(' | ')' | '{' | '}' | '|' | '+' | '?')) if !is_extended => {
                    Token::Operator(c)
                }
                Some('1'..='9') => return Err("backreferences are not supported"),
                Some('<') => Token::Class(r"\b{start}"),
                Some('>') => Token::Class(r"\b{end}"),
                Some('b') => Token::Class(r"\b"),
                Some('B') => Token::Class(r"\B"),
                Some('w') => Token::Class(r"[\p{Alphabetic}\p{Nd}_]"),
                Some('W') => Token::Class(r"[^\p{Alphabetic}\p{Nd}_]"),
                Some('s') => Token::Class(r"\s"),
                Some('S') => Token::Class(r"\S"),
                Some('`') => Token::Class(r"\A"),
                Some('\'') => Token::Class(r"\z"),
                Some(c) => Token::Literal(c),
            },
            '.' | '[' | '*' | '^' | '$' => Token::Operator(c),
            '(' | ')' | '{' | '|' | '+' | '?' if is_extended => Token::Operator(c),
            _ => Token::Literal(c),
        }))
    }

    /// Appends the translation of a token, and tracks the atom that a repetition would apply to.
    fn emit(&mut self, token: Token) -> Result<(), &'static str> {
        // In POSIX basic syntax, `^` and `$` are anchors only at the start and end of an
        // expression, and a repetition operator with nothing to repeat is a literal.
        let is_extended = self.syntax == Syntax::Extended;
        match token {
            Token::Literal(c) => self.literal(c),
            Token::Class(class) => self.push_atom(class),
            Token::Operator('.') => self.push_atom("."),
            Token::Operator('[') => {
                let class = self.bracket()?;
                self.push_atom(&class);
            }
            Token::Operator('(') => {
                self.groups.push(self.out.len());
                self.out.push_str("(?:");
                self.last_atom = None;
            }
            Token::Operator(')') => match self.groups.pop() {
                Some(begin) => {
                    self.out.push(')');
                    self.last_atom = Some(begin);
                }
                None if is_extended => self.literal(')'),
                None => return Err("unmatched closing parenthesis"),
            },
            Token::Operator('|') => {
                self.out.push('|');
                self.last_atom = None;
            }
            Token::Operator('^') if is_extended || self.last_atom.is_none() => {
                // `last_atom` stays unset, so a following `*` is a literal in a basic expression.
                self.out.push('^');
            }
            Token::Operator('$') if is_extended || self.ends_here() => self.out.push('$'),
            Token::Operator('{') => self.interval()?,
            Token::Operator(c @ ('*' | '+' | '?')) => match self.last_atom {
                Some(_) => self.repeat(&c.to_string()),
                None if is_extended => return Err("repetition operator without an expression"),
                None => self.literal(c),
            },
            Token::Operator(c) => self.literal(c),
        }
        Ok(())
    }

    fn push_atom(&mut self, text: &str) {
        self.last_atom = Some(self.out.len());
        self.out.push_str(text);
    }

    fn literal(&mut self, c: char) {
        self.last_atom = Some(self.out.len());
        push_escaped(&mut self.out, c);
    }

    /// Returns true at the end of a basic expression or group. These are the only places where `$`
    /// is an anchor.
    fn ends_here(&self) -> bool {
        let rest: String = self.chars.clone().take(2).collect();
        rest.is_empty() || rest == "\\)" || rest == "\\|"
    }

    /// Applies a repetition to the last atom. The atom is wrapped in a group, because `a+?` would
    /// otherwise become a lazy match.
    fn repeat(&mut self, quantifier: &str) {
        let begin = self.last_atom.unwrap_or(self.out.len());
        self.out.insert_str(begin, "(?:");
        self.out.push(')');
        self.out.push_str(quantifier);
    }

    /// Translates `{2}`, `{2,}`, `{,3}` or `{2,3}`. In an extended expression, any other `{` is a
    /// literal.
    fn interval(&mut self) -> Result<(), &'static str> {
        let is_extended = self.syntax == Syntax::Extended;
        let closing = if is_extended { "}" } else { "\\}" };
        let rest: String = self.chars.clone().collect();
        let bounds = rest.split_once(closing).map_or("", |(bounds, _)| bounds);

        let (min, max) = bounds.split_once(',').unwrap_or((bounds, bounds));
        let is_numeric = min.bytes().chain(max.bytes()).all(|byte| byte.is_ascii_digit());
        if bounds.is_empty() || !is_numeric {
            if !is_extended {
                return Err("invalid repetition count");
            }
            self.literal('{');
            return Ok(());
        }
        if self.last_atom.is_none() {
            return Err("repetition operator without an expression");
        }

        // `{,3}` becomes `{0,3}`.
        let implicit_min = if min.is_empty() { "0" } else { "" };
        self.repeat(&format!("{{{implicit_min}{bounds}}}"));
        self.skip(bounds.len() + closing.len());
        Ok(())
    }

    fn skip(&mut self, characters: usize) {
        for _ in 0..characters {
            self.chars.next();
        }
    }

    /// Translates a bracket expression, starting after the `[`.
    fn bracket(&mut self) -> Result<String, &'static str> {
        let mut class = String::from("[");
        if self.chars.next_if_eq(&'^').is_some() {
            class.push('^');
        }

        // A `]` in the first position is a literal.
        let mut is_first = true;
        loop {
            let c = self.chars.next().ok_or("unclosed bracket")?;
            match (c, self.chars.peek()) {
                (']', _) if !is_first => break,
                ('[', Some(':')) => class.push_str(self.named_class()?),
                ('[', Some('.' | '=')) => return Err("classes such as `[=a=]` are not supported"),
                _ => self.character_or_range(c, &mut class)?,
            }
            is_first = false;
        }

        class.push(']');
        Ok(class)
    }

    /// Appends `low` to a bracket expression, along with the rest of a range that it starts.
    fn character_or_range(&mut self, low: char, class: &mut String) -> Result<(), &'static str> {
        push_escaped(class, low);

        // A `-` just before the closing bracket is a literal.
        let mut lookahead = self.chars.clone();
        let high = match (lookahead.next(), lookahead.next()) {
            (Some('-'), Some(high)) if high != ']' => high,
            _ => return Ok(()),
        };
        if high < low {
            return Err("invalid character range: the end is before the start");
        }

        self.chars = lookahead;
        class.push('-');
        push_escaped(class, high);
        Ok(())
    }

    /// Translates a named class such as `[:alpha:]`, starting after its `[`.
    fn named_class(&mut self) -> Result<&'static str, &'static str> {
        const CLASSES: [(&str, &str); 12] = [
            ("alpha", r"\p{Alphabetic}"),
            ("alnum", r"\p{Alphabetic}\p{Nd}"),
            ("upper", r"\p{Uppercase}"),
            ("lower", r"\p{Lowercase}"),
            ("digit", "0-9"),
            ("xdigit", "0-9A-Fa-f"),
            ("space", r"\s"),
            ("blank", r" \t"),
            ("punct", "[:punct:]"),
            ("cntrl", r"\p{Cc}"),
            ("graph", "[:graph:]"),
            ("print", "[:print:]"),
        ];

        // The input continues with `:NAME:]`.
        let rest: String = self.chars.clone().skip(1).take_while(|&c| c != ']').collect();
        let name = rest.strip_suffix(':').ok_or("unclosed character class")?;
        let class = CLASSES.iter().find(|(known, _)| *known == name);
        let (_, class) = class.ok_or("unknown character class")?;
        self.skip(":".len() + name.len() + ":]".len());
        Ok(class)
    }
}

/// Appends `c`, escaping any punctuation. `<` and `>` are not escaped, because `\<` and `\>` are
/// operators.
fn push_escaped(out: &mut String, c: char) {
    if c.is_ascii_punctuation() && c != '<' && c != '>' {
        out.push('\\');
    }
    out.push(c);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn basic(pattern: &str) -> String {
        translate(pattern, Syntax::Basic).unwrap()
    }

    fn extended(pattern: &str) -> String {
        translate(pattern, Syntax::Extended).unwrap()
    }

    #[test]
    fn operators_have_a_backslash_in_basic_expressions_only() {
        assert_eq!(basic(r"a\|b"), "a|b");
        assert_eq!(basic("a|b"), r"a\|b");
        assert_eq!(extended("a|b"), "a|b");
        assert_eq!(extended(r"a\|b"), r"a\|b");
        assert_eq!(basic(r"\(ab\)\{2\}"), "(?:(?:ab)){2}");
        assert_eq!(extended("(ab){2,}"), "(?:(?:ab)){2,}");
        assert_eq!(basic("a+b?(c){1}"), r"a\+b\?\(c\)\{1\}");
        assert_eq!(translate(r"a|b\.", Syntax::Fixed).unwrap(), r"a\|b\\\.");
    }

    #[test]
    fn misplaced_operators_are_literals() {
        assert_eq!(basic("*a^b$c$"), r"\*a\^b\$c$");
        assert_eq!(basic(r"^*\(^a$\)"), r"^\*(?:^a$)");
        assert_eq!(extended("a{x}{,2}"), r"a\{x(?:\}){0,2}");
        assert_eq!(extended("a)"), r"a\)");
        assert_eq!(extended(r"\d"), "d", "`\\d` is a class only in Perl syntax");
    }

    #[test]
    fn brackets_have_no_escapes() {
        assert_eq!(basic(r"[]\n-p^-]"), r"[\]\\n-p\^\-]");
        assert_eq!(basic("[^[:digit:]_]*"), r"(?:[^0-9\_])*");
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        for pattern in ["(a", "*a", "a|+", "[a", "[[:foo:]]", "[z-a]", "a\\", r"(a)\1", "{2}"] {
            assert!(translate(pattern, Syntax::Extended).is_err(), "{pattern}");
        }
        for pattern in [r"\(a", r"a\)", r"a\{x\}", "[", r"\{1\}"] {
            assert!(translate(pattern, Syntax::Basic).is_err(), "{pattern}");
        }
    }
}
