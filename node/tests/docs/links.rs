//! Every relative link in the Markdown files of the repository points to an existing file and heading.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Whether a directory holds build output, installed packages or data rather than sources.
fn is_generated(directory: &Path) -> bool {
    let name = directory.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    ["target", "node_modules", "millstream-data"].contains(&name)
        || (name.starts_with('.') && name != ".ci")
        || ["CACHEDIR.TAG", "pyvenv.cfg"].iter().any(|marker| directory.join(marker).exists())
}

fn markdown_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).expect("readable") {
        let entry = entry.expect("readable");
        let path = entry.path();
        if entry.file_type().expect("readable").is_dir() {
            if !is_generated(&path) {
                files.extend(markdown_files(&path));
            }
        } else if path.extension().is_some_and(|extension| extension == "md") {
            files.push(path);
        }
    }
    files
}

/// The lines outside fenced code blocks.
fn prose(page: &str) -> Vec<&str> {
    let mut in_code = false;
    let mut lines = Vec::new();
    for line in page.lines() {
        if line.trim_start().starts_with("```") {
            in_code = !in_code;
        } else if !in_code {
            lines.push(line);
        }
    }
    lines
}

/// The targets of inline links and link definitions, except those with a URL scheme.
fn relative_links(page: &str) -> Vec<String> {
    let without_code = prose(page).join("\n").split('`').step_by(2).collect::<String>();
    let inline = without_code.split("](").skip(1).filter_map(|rest| rest.split([')', ' ']).next());
    let defined =
        without_code.lines().filter_map(|line| line.strip_prefix('[')?.split_once("]: ")?.1.split(' ').next());
    inline.chain(defined).filter(|target| !target.contains(':')).map(str::to_owned).collect()
}

/// The anchors that GitHub generates for the headings of a page.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for line in prose(page).into_iter().filter(|line| line.starts_with('#')) {
        let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        let name: String = title.chars().filter(|c| c.is_alphanumeric() || ['-', '_'].contains(c)).collect();
        let mut anchor = name.clone();
        let mut repeats = 0;
        while !anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{name}-{repeats}");
        }
    }
    anchors
}

fn resolves(page: &Path, link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() { page.to_owned() } else { page.with_file_name(path) };
    if anchor.is_empty() {
        return target.exists();
    }
    fs::read_to_string(target).is_ok_and(|text| anchors(&text).contains(anchor))
}

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the package is in the workspace")
}

#[test]
fn every_relative_link_resolves() {
    let pages = markdown_files(repository());
    assert!(pages.contains(&repository().join("docs/operations/install.md")));
    let mut broken = Vec::new();
    for page in pages {
        let links = relative_links(&fs::read_to_string(&page).expect("UTF-8"));
        let unresolved = links.iter().filter(|link| !resolves(&page, link));
        broken.extend(unresolved.map(|link| format!("{}: {link}", page.display())));
    }
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn missing_files_and_headings_do_not_resolve() {
    let readme = repository().join("README.md");
    assert!(resolves(&readme, "#millstream"));
    assert!(resolves(&readme, "docs/operations/production.md#prepare-for-production"));
    assert!(!resolves(&readme, "docs/missing.md"));
    assert!(!resolves(&readme, "docs/operations/production.md#missing"));
}

#[test]
fn code_contains_no_links_or_headings() {
    let page = "# Use `a-b`, now\n[one\nlink](a.md#b) `[no](c)` [web](https://example.net)\n\
                ```sh\n# comment [no](d)\n```\n## Use a-b now\n[name]: e.md\n";
    assert_eq!(relative_links(page), ["a.md#b", "e.md"]);
    assert_eq!(Vec::from_iter(anchors(page)), ["use-a-b-now", "use-a-b-now-1"]);
}
