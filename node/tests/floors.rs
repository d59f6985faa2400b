//! The rules of ARCHITECTURE.md that Cargo does not enforce: the layers within the state machine and the simulation, no
//! two files import each other, and a library is used only by the crates that wrap it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Modules of the state machine by layer, the lowest first. Modules of one layer do not import each other.
const CORE_LAYERS: [&[&str]; 12] = [
    &["limits", "levels", "mutants"],
    &["types"],
    &["encoding", "timers"],
    &["quotas"],
    &["stream", "value", "cluster"],
    &["keyspace"],
    &["state"],
    &["queries"],
    &["commands"],
    &["apply"],
    &["redis", "undo", "earlier"],
    &["lib"],
];

/// Modules of the simulation by layer, the lowest first.
const SIMULATION_LAYERS: [&[&str]; 12] = [
    // Re-exported from the crate of the workload.
    &["checks", "history", "workload"],
    &["entropy", "json"],
    &["sample", "trace"],
    &["disk", "net", "objects", "rpc"],
    &["invariants", "plan"],
    &["clock", "describe", "generate", "marks"],
    &["recording"],
    &["witness"],
    &["cluster"],
    &["nemesis", "scenarios"],
    &["run"],
    &["mutants"],
];

/// Modules of the workload by layer, the lowest first.
const WORKLOAD_LAYERS: [&[&str]; 5] =
    [&["entropy", "marks"], &["load", "trace"], &["history"], &["checks"], &["clients"]];

/// Libraries and the only crates of the node that may use them.
const WRAPPERS: [(&str, &[&str]); 6] = [
    ("axum", &["console"]),
    ("askama", &["console"]),
    ("openraft", &["types", "storage", "network", "replica"]),
    ("sled", &["storage"]),
    ("redb", &["storage"]),
    ("tonic", &["transport", "network", "api"]),
];

/// The libraries that are not directly below `node`.
const OTHER_CRATES: [&str; 6] =
    ["streams/model", "../sim-tests", "../client/lab/workload", "../client/lab/timeline", "../client", "../client/lab"];

/// What the core must not depend on.
const NOT_IN_THE_CORE: [&str; 9] =
    ["tokio", "sled", "redb", "tonic", "openraft", "rand", "turmoil", "prost", "futures"];

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn sources(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).expect("readable") {
        let path = entry.expect("readable").path();
        if path.is_dir() {
            sources(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

/// Identifiers, `::` and single characters of Rust code, without comments, strings and character literals.
fn tokens(code: &str) -> Vec<String> {
    let is_part = |c: &char| c.is_alphanumeric() || *c == '_';
    let mut found = Vec::new();
    let mut rest = code;
    while let Some(first) = rest.chars().next() {
        let skipped = if first.is_whitespace() {
            rest.len() - rest.trim_start().len()
        } else if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if rest.starts_with("/*") {
            rest.find("*/").map_or(rest.len(), |end| end + 2)
        } else if rest.starts_with("r\"") || rest.starts_with("r#") {
            let hashes = rest[1..].chars().take_while(|c| *c == '#').count();
            let end = format!("\"{}", "#".repeat(hashes));
            let start = 2 + hashes;
            rest[start..].find(&end).map_or(rest.len(), |at| start + at + end.len())
        } else if first == '"' {
            let mut escaped = false;
            let end = rest[1..].find(|c| {
                let ends = c == '"' && !escaped;
                escaped = c == '\\' && !escaped;
                ends
            });
            end.map_or(rest.len(), |end| end + 2)
        } else if rest.starts_with("'\\") {
            rest[3..].find('\'').map_or(rest.len(), |end| end + 4)
        } else if first == '\'' && rest.chars().nth(2) == Some('\'') {
            rest.char_indices().nth(3).map_or(rest.len(), |(end, _)| end)
        } else {
            let length = match rest.chars().take_while(is_part).map(char::len_utf8).sum() {
                0 if rest.starts_with("::") => 2,
                0 => first.len_utf8(),
                length => length,
            };
            found.push(rest[..length].to_owned());
            length
        };
        rest = &rest[skipped..];
    }
    found
}

/// The tokens without the items that only tests compile.
fn without_tests(tokens: &[String]) -> Vec<String> {
    const ATTRIBUTE: [&str; 7] = ["#", "[", "cfg", "(", "test", ")", "]"];
    let mut kept = Vec::new();
    let mut at = 0;
    while at < tokens.len() {
        if !tokens[at..].iter().take(ATTRIBUTE.len()).eq(ATTRIBUTE) {
            kept.push(tokens[at].clone());
            at += 1;
            continue;
        }
        // Up to the end of the item: a semicolon or a closing brace outside all brackets.
        let mut depth = 0;
        while let Some(token) = tokens.get(at) {
            at += 1;
            match token.as_str() {
                "(" | "[" | "{" => depth += 1,
                ")" | "]" | "}" => depth -= 1,
                _ => {}
            }
            if depth == 0 && (token == ";" || token == "}") {
                break;
            }
        }
    }
    kept
}

/// Expands the path at the start of the tokens, as `use` has it: `a::{b, c as d}` is `a::b`, known as `b`, and `a::c`,
/// known as `d`. Returns the number of its tokens.
fn expand(tokens: &[String], prefix: &[String], found: &mut Vec<(Vec<String>, String)>) -> usize {
    let mut path = prefix.to_vec();
    let mut at = 0;
    while let Some(token) = tokens.get(at) {
        at += 1;
        if token == "{" {
            while tokens.get(at).is_some_and(|token| token != "}") {
                at += expand(&tokens[at..], &path, found).max(1);
            }
            return at + 1;
        }
        if !token.starts_with(|c: char| c.is_alphabetic() || c == '_' || c == '*') {
            // The end of a list, or type arguments.
            at -= 1;
            if path.len() == prefix.len() {
                return at;
            }
            break;
        }
        // In a list, `self` stands for what is before it.
        if token != "self" || path.is_empty() {
            path.push(token.clone());
        }
        if tokens.get(at).is_none_or(|token| token != "::") {
            break;
        }
        at += 1;
    }
    let mut name = path.last().cloned().unwrap_or_default();
    if let [r#as, alias, ..] = &tokens[at.min(tokens.len())..]
        && r#as == "as"
    {
        name.clone_from(alias);
        at += 2;
    }
    found.push((path, name));
    at
}

/// The items of a file by name, with their tokens. An `impl` block belongs to the items in its first line.
fn items(tokens: &[String]) -> BTreeMap<String, Vec<String>> {
    const KINDS: [&str; 8] = ["fn", "struct", "enum", "trait", "type", "const", "static", "union"];
    let is_kind = |token: &String| KINDS.contains(&token.as_str());
    let mut items = BTreeMap::<_, Vec<String>>::new();
    let mut impls = Vec::new();
    let mut start = 0;
    let mut depth = 0;
    for (at, token) in tokens.iter().enumerate() {
        match token.as_str() {
            "(" | "[" | "{" => depth += 1,
            ")" | "]" | "}" => depth -= 1,
            _ => {}
        }
        if depth != 0 || (token != ";" && token != "}") {
            continue;
        }
        let item = &tokens[start..=at];
        start = at + 1;
        let first = item.iter().position(|token| is_kind(token) || token == "impl" || token == "use");
        match first.map(|first| &item[first..]) {
            Some([first, ..]) if first == "impl" => impls.push(item),
            Some([first, rest @ ..]) if first != "use" => {
                // After `const`, another kind may follow.
                let name = rest.iter().find(|token| !is_kind(token)).cloned().unwrap_or_default();
                items.entry(name).or_default().extend_from_slice(item);
            }
            _ => {}
        }
    }
    for item in impls {
        for name in item.iter().take_while(|token| *token != "{").collect::<BTreeSet<_>>() {
            if let Some(tokens) = items.get_mut(name) {
                tokens.extend_from_slice(item);
            }
        }
    }
    items
}

/// What one file of the server contains and names.
#[derive(Default)]
struct File {
    path: PathBuf,
    items: BTreeMap<String, Vec<String>>,
    /// Modules in files of their own.
    children: BTreeSet<String>,
    /// What `use` brings into the file, by name.
    imports: BTreeMap<String, Vec<String>>,
    /// Imports that the file itself does not use.
    reexports: BTreeSet<String>,
    /// Paths elsewhere in the code.
    paths: Vec<Vec<String>>,
}

impl File {
    fn read(path: &Path) -> Self {
        Self::parse(path, &without_tests(&tokens(&fs::read_to_string(path).expect("UTF-8"))))
    }

    fn parse(path: &Path, tokens: &[String]) -> Self {
        let mut file = Self { path: path.to_owned(), items: items(tokens), ..Self::default() };
        let mut names = BTreeSet::new();
        let mut at = 0;
        while at < tokens.len() {
            let before = at.checked_sub(1).map_or("", |before| tokens[before].as_str());
            let next = |distance: usize| tokens.get(at + distance).map_or("", String::as_str);
            let mut found = Vec::new();
            if tokens[at] == "mod" && next(2) == ";" {
                file.children.insert(next(1).to_owned());
            } else if tokens[at] == "use" && next(1) != "<" {
                at += 1 + expand(&tokens[at + 1..], &[], &mut found);
                if before == "pub" || before == ")" {
                    file.reexports.extend(found.iter().map(|(_, name)| name.clone()));
                }
                for (path, name) in found {
                    // The same name in another scope.
                    if let Some(before) = file.imports.insert(name, path) {
                        file.paths.push(before);
                    }
                }
                continue;
            } else if next(1) == "::" && !matches!(before, "::" | "$") {
                at += expand(&tokens[at..], &[], &mut found).max(1);
                names.extend(found.iter().filter_map(|(path, _)| path.first().cloned()));
                file.paths.extend(found.into_iter().map(|(path, _)| path));
                continue;
            }
            names.insert(tokens[at].clone());
            at += 1;
        }
        file.reexports.retain(|name| !names.contains(name));
        file
    }

    /// The path from the folder of this crate.
    fn name(&self) -> String {
        self.path.strip_prefix(root()).unwrap_or(&self.path).to_string_lossy().into_owned()
    }
}

/// From the root of the crate: `["replica", "read"]`.
type Module = Vec<String>;

/// A whole file, with an empty name, or one item of it. A module may import items of its parent that do not depend on it, so
/// such an import is one of the item alone.
type Part = (Module, String);

/// The files of a crate.
struct Crate(BTreeMap<Module, File>);

impl Crate {
    /// All files, without the code that only tests compile.
    fn read(src: &str) -> Self {
        let src = root().join(src);
        let mut paths = Vec::new();
        sources(&src, &mut paths);
        assert!(!paths.is_empty(), "the sources are found");
        Self::new(paths.iter().map(|path| (module_of(&src, path), File::read(path))).collect())
    }

    fn new(mut files: BTreeMap<Module, File>) -> Self {
        let is_declared = |module: &Module| {
            let declares =
                |length| files.get(&module[..length]).is_some_and(|file| file.children.contains(&module[length]));
            (0..module.len()).all(declares)
        };
        let only_for_tests: Vec<_> = files.keys().filter(|module| !is_declared(module)).cloned().collect();
        files.retain(|module, _| !only_for_tests.contains(module));
        Self(files)
    }

    /// The path from the root of the crate, for a path in a file. `None` if it leads to another crate or stays in the
    /// file.
    fn absolute(&self, module: &Module, path: &[String]) -> Option<Vec<String>> {
        let file = self.0.get(module)?;
        let (first, rest) = path.split_first()?;
        let mut base = match first.as_str() {
            "crate" => Vec::new(),
            "self" => module.clone(),
            "super" => module.split_last()?.1.to_vec(),
            child if file.children.contains(child) => [module, &[first.clone()][..]].concat(),
            import => {
                // An import of the same name is that of another crate.
                let target = file.imports.get(import).filter(|target| target.first() != Some(first))?;
                self.absolute(module, target)?
            }
        };
        for name in rest {
            match name.as_str() {
                "super" => drop(base.pop()),
                name => base.push(name.to_owned()),
            }
        }
        Some(base)
    }

    /// The part that defines what an absolute path names: re-exports are followed, at most `steps` of them.
    fn definition(&self, path: &[String], steps: usize) -> Option<Part> {
        let mut module = Vec::new();
        for (at, name) in path.iter().enumerate() {
            let file = self.0.get(&module)?;
            let is_item = file.items.contains_key(name);
            if file.children.contains(name) && !(at + 1 == path.len() && is_item) {
                module.push(name.clone());
                continue;
            }
            if let Some(target) = file.imports.get(name).filter(|_| 0 < steps && !is_item) {
                let target = [&self.absolute(&module, target)?, &path[at + 1..]].concat();
                return self.definition(&target, steps - 1);
            }
            return Some((module, name.clone()));
        }
        Some((module, String::new()))
    }

    /// The parts that a part imports.
    fn imported(&self, (module, item): &Part) -> BTreeSet<Part> {
        let file = &self.0[module];
        let paths: Vec<Vec<String>> = if item.is_empty() {
            let imports = file.imports.iter().filter(|(name, _)| !file.reexports.contains(*name));
            imports.map(|(_, path)| path).chain(&file.paths).cloned().collect()
        } else {
            let tokens = &file.items[item];
            let local = |name: &String| vec!["self".to_owned(), name.clone()];
            let names = tokens.iter().filter(|name| file.imports.contains_key(*name) || file.items.contains_key(*name));
            names.map(local).chain(File::parse(&file.path, tokens).paths).collect()
        };
        let absolute = paths.iter().filter_map(|path| self.absolute(module, path));
        let parts = absolute.filter_map(|path| self.definition(&path, 8)).filter_map(|(other, item)| {
            match other != *module && !module.starts_with(&other) {
                true => Some((other, String::new())),
                // Without the item, the parent only leads to another module.
                false => self.0[&other].items.contains_key(&item).then_some((other, item)),
            }
        });
        parts.collect()
    }

    /// The sets of files that import each other, directly or through others.
    fn cycles(&self) -> BTreeSet<Vec<String>> {
        let parts = self.0.iter().flat_map(|(module, file)| {
            file.items.keys().cloned().chain([String::new()]).map(|item| (module.clone(), item))
        });
        let imported: BTreeMap<Part, _> = parts.map(|part| (part.clone(), self.imported(&part))).collect();
        let reached: BTreeMap<_, _> = imported.keys().map(|part| (part, reachable(&imported, part))).collect();
        let mut cycles = BTreeSet::new();
        for (part, others) in &reached {
            let cycle = others.iter().filter(|other| reached[*other].contains(part));
            let files: BTreeSet<_> = cycle.map(|(module, _)| self.0[module].name()).collect();
            if 1 < files.len() {
                cycles.insert(files.into_iter().collect());
            }
        }
        cycles
    }
}

fn reachable<'a>(imported: &'a BTreeMap<Part, BTreeSet<Part>>, from: &'a Part) -> BTreeSet<&'a Part> {
    let mut found = BTreeSet::new();
    let mut next = vec![from];
    while let Some(part) = next.pop() {
        next.extend(imported[part].iter().filter(|part| found.insert(*part)));
    }
    found
}

/// `a/mod.rs` and `a.rs` are `a`, `lib.rs` is the root.
fn module_of(src: &Path, path: &Path) -> Module {
    let path = path.strip_prefix(src).expect("below src").with_extension("");
    let mut module: Vec<_> = path.iter().map(|part| part.to_string_lossy().into_owned()).collect();
    if module.last().is_some_and(|last| last == "mod") || module == ["lib"] {
        module.pop();
    }
    module
}

/// The folders of the node's crates, including this one.
fn crates() -> Vec<String> {
    let entries = fs::read_dir(root()).expect("readable");
    let names = entries.map(|entry| entry.expect("readable").file_name().to_string_lossy().into_owned());
    let is_crate = |name: &String| {
        !["process-tests", "fuzz"].contains(&name.as_str()) && root().join(name).join("Cargo.toml").exists()
    };
    names.chain([".".to_owned()]).filter(is_crate).collect()
}

/// The dependencies of the crate in a folder, without those of its tests.
fn dependencies(folder: &str) -> Vec<String> {
    let manifest = fs::read_to_string(root().join(folder).join("Cargo.toml")).expect("a manifest");
    let manifest: toml::Table = toml::from_str(&manifest).expect("TOML");
    let table = manifest.get("dependencies").and_then(toml::Value::as_table);
    table.into_iter().flat_map(|table| table.keys().cloned()).collect()
}

fn layer(layers: &[&[&str]], module: &str) -> usize {
    layers.iter().position(|layer| layer.contains(&module)).unwrap_or_else(|| panic!("`{module}` is in no layer"))
}

/// Every path in a file: imports, and others.
fn paths(file: &File) -> impl Iterator<Item = &Vec<String>> {
    file.imports.values().chain(&file.paths)
}

#[test]
fn the_console_imports_only_from_the_service_and_the_calls_of_operators() {
    let mut used = dependencies("console");
    used.retain(|name| name.starts_with("millstream-node"));
    used.sort();
    assert_eq!(used, ["millstream-node-admin", "millstream-node-service"]);
}

#[test]
fn the_protocols_reach_the_replica_only_through_the_service() {
    for protocol in ["api", "resp"] {
        let below = ["millstream-node-replica", "millstream-node-archiver", "millstream-node-storage"];
        assert!(dependencies(protocol).iter().all(|name| !below.contains(&name.as_str())), "{protocol}");
    }
}

#[test]
fn the_lowest_layer_depends_on_no_other() {
    assert!(dependencies("world").iter().all(|name| !name.starts_with("millstream")));
}

/// Checks the crate in `src`. Unit tests are exempt, because they drive one part through the layers above it.
fn assert_imports_only_from_lower_layers(src: &str, layers: &[&[&str]]) {
    let sources = Crate::read(src);
    for (module, file) in sources.0.iter().filter(|(module, _)| !module.is_empty()) {
        // The macro `mutant!` is exported at the root of its crate.
        for path in paths(file).filter_map(|path| sources.absolute(module, path)).filter(|path| path[0] != "mutant") {
            let allowed = path[0] == module[0] || layer(layers, &path[0]) < layer(layers, &module[0]);
            assert!(allowed, "{} imports from `{}`, which is not below `{}`", file.name(), path[0], module[0]);
        }
    }
}

/// The names of levels and rules before 0.7.0 in some code, and the small numbers in an expression about a feature level.
fn earlier_levels(code: &str) -> Vec<String> {
    let tokens = without_tests(&tokens(code));
    let mut found = Vec::new();
    for expression in tokens.split(|token| matches!(token.as_str(), ";" | "," | "{" | "}" | "]" | "&" | "|")) {
        let has_level = expression.iter().any(|token| token.to_lowercase().ends_with("feature_level"));
        for token in expression {
            let minor = token.strip_prefix("V0_").or(token.strip_prefix("VERSION_0_"));
            let is_release = minor.is_some_and(|minor| minor.parse().is_ok_and(|minor: u32| minor < 7));
            // 0 is also the default for a level that is unknown.
            let is_level = has_level && token.parse().is_ok_and(|level: u32| (1..13).contains(&level));
            if is_release || is_level {
                found.push(token.clone());
            }
        }
    }
    found
}

/// Code that proposes commands assumes level 13. Code that applies them takes what differs between releases from a `RuleSet`.
#[test]
fn only_the_replay_names_an_earlier_level() {
    const DECODERS: [&str; 2] = [
        // The row with the rules.
        "streams/src/types/rules.rs",
        // The rules of a state that lacks this row.
        "streams/src/state/mod.rs",
    ];
    let mut files = Vec::new();
    for folder in crates().iter().map(String::as_str).chain(OTHER_CRATES).chain(["../client/cli", "../client/migrate"])
    {
        sources(&root().join(folder).join("src"), &mut files);
    }
    let mut found = BTreeMap::new();
    for path in &files {
        let name = path.strip_prefix(root()).expect("below the root").to_string_lossy().into_owned();
        let levels = earlier_levels(&fs::read_to_string(path).expect("UTF-8"));
        if !levels.is_empty() && !name.starts_with("streams/src/earlier/") && !path.ends_with("tests.rs") {
            found.insert(name, levels);
        }
    }
    assert_eq!(found.keys().map(String::as_str).collect::<BTreeSet<_>>(), DECODERS.into(), "{found:#?}");
}

#[test]
fn the_scanner_sees_earlier_levels() {
    assert_eq!(earlier_levels("Rules::V0_6 <= rules && level < levels::VERSION_0_4"), ["V0_6", "VERSION_0_4"]);
    assert_eq!(earlier_levels("if 12 <= state.feature_level() && 1 < len { 2 }"), ["12"]);
    assert_eq!(earlier_levels("Rules::V0_7; 13 <= it.feature_level; #[cfg(test)] use Rules::V0_3;"), [""; 0]);
}

/// The layers forbid imports from that folder, but a method needs no import.
#[test]
fn earlier_rules_offer_only_a_few_methods() {
    let mut files = Vec::new();
    sources(&root().join("streams/src/earlier"), &mut files);
    let code: String = files.iter().map(|path| fs::read_to_string(path).expect("UTF-8")).collect();
    let public =
        code.lines().filter_map(|line| line.trim().strip_prefix("pub(crate) ").or(line.trim().strip_prefix("pub ")));
    let names: BTreeSet<_> = public.filter_map(|item| item.split('(').next()).collect();
    assert_eq!(
        names,
        BTreeSet::from([
            "fn convert_rows_of_0_4",
            "fn feature_level",
            "fn keeps_finalization",
            "fn level_after_restore",
            "fn rule_set",
            "fn supported_at",
            "fn switch_to"
        ])
    );
}

#[test]
fn the_state_machine_imports_only_from_lower_layers() {
    assert_imports_only_from_lower_layers("streams/src", &CORE_LAYERS);
}

#[test]
fn the_simulation_imports_only_from_lower_layers() {
    assert_imports_only_from_lower_layers("../sim-tests/src", &SIMULATION_LAYERS);
    assert_imports_only_from_lower_layers("../client/lab/workload/src", &WORKLOAD_LAYERS);
}

#[test]
fn no_two_files_import_each_other() {
    let folders = crates().into_iter().chain(OTHER_CRATES.map(str::to_owned));
    let cycles: Vec<_> = folders.flat_map(|folder| Crate::read(&format!("{folder}/src")).cycles()).collect();
    assert!(cycles.is_empty(), "these files import each other; move what they share to a file of its own: {cycles:#?}");
}

#[test]
fn libraries_are_used_only_by_their_wrappers() {
    for (library, wrappers) in WRAPPERS {
        let crates = crates();
        let users =
            crates.iter().map(String::as_str).filter(|folder| dependencies(folder).iter().any(|name| name == library));
        assert_eq!(users.collect::<BTreeSet<_>>(), wrappers.iter().copied().collect(), "the users of `{library}`");
    }
}

#[test]
fn the_core_knows_no_machine() {
    for library in dependencies("streams") {
        assert!(!NOT_IN_THE_CORE.iter().any(|name| library.starts_with(name)), "the core depends on `{library}`");
    }
}

#[test]
fn the_client_does_not_depend_on_the_server() {
    let manifest = fs::read_to_string(root().join("../client/Cargo.toml")).expect("the client's manifest");
    assert!(!manifest.contains("millstream-node"));
}

#[test]
fn every_test_file_belongs_to_a_program() {
    for tests in
        [".", "streams", "../client", "../proto", "../sim-tests"].map(|folder| root().join(folder).join("tests"))
    {
        let manifest = fs::read_to_string(tests.join("../Cargo.toml")).expect("a manifest");
        let modules = fs::read_to_string(tests.join("integration.rs")).expect("the program");
        for entry in fs::read_dir(&tests).expect("readable") {
            let path = entry.expect("readable").path();
            let is_module = path.extension().is_some_and(|extension| extension == "rs") || path.join("mod.rs").exists();
            let Some(name) = path.file_stem().filter(|_| is_module) else {
                continue;
            };
            let name = name.to_string_lossy();
            let is_run = modules.lines().any(|line| line == format!("mod {name};"))
                || manifest.lines().any(|line| line == format!("name = \"{name}\""));
            assert!(is_run, "{} is not compiled: name it in tests/integration.rs", path.display());
        }
    }
}

#[test]
fn the_scanner_sees_every_path() {
    let expanded = |code: &str| {
        let file = File::parse(Path::new("x.rs"), &without_tests(&tokens(code)));
        paths(&file).map(|path| path.join("::")).collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>()
    };
    assert_eq!(
        expanded("use crate::{a::{self, B}, c as d}; fn f() { super::e::<T>(); }"),
        ["crate::a", "crate::a::B", "crate::c", "super::e"]
    );
    assert_eq!(
        expanded("$crate::x; \"crate::y\"; // crate::z\n '\"'; /* crate::u */ r#\"crate::\"v\"#; '\\''"),
        [""; 0]
    );
    assert_eq!(expanded("#[cfg(test)] #[allow(x)] mod tests { use super::a; } use super::b;"), ["super::b"]);
}

#[test]
fn the_scanner_follows_reexports() {
    let server = |files: &[(&str, &str)]| {
        let module = |name: &str| name.split('/').filter(|part| !part.is_empty()).map(str::to_owned).collect();
        let file = |name, code| File::parse(Path::new(name), &tokens(code));
        Crate::new(files.iter().map(|(name, code)| (module(name), file(*name, code))).collect())
    };
    let root = ("", "mod a;");
    let parent = ("a", "mod b; mod c; mod d; pub use b::B; pub use c::C;");
    // Through the parent, which only re-exports.
    let cyclic =
        server(&[root, parent, ("a/b", "use super::C; struct B;"), ("a/c", "struct C(super::B);"), ("a/d", "")]);
    assert_eq!(cyclic.cycles().into_iter().collect::<Vec<_>>(), [["a/b", "a/c"]]);
    // Siblings may use the parent's names for what does not depend on them.
    let sound =
        [root, parent, ("a/b", "use super::c; fn B() { c::C }"), ("a/c", "struct C;"), ("a/d", "use super::B;")];
    assert_eq!(server(&sound).cycles(), BTreeSet::new());
    // A module may import from its parent only what does not depend on it.
    let parent = ("a", "mod b; use b::B; struct A; struct C(A); impl C { fn f(_: B) {} }");
    assert_eq!(server(&[root, parent, ("a/b", "use super::A; struct B;")]).cycles(), BTreeSet::new());
    assert_eq!(server(&[root, parent, ("a/b", "use super::C; struct B;")]).cycles().len(), 1);
}
