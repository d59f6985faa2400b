//! The pages of a collection in their order, as a tree whose nodes are shared between versions.
//!
//! Each node counts its pages and items, so a page is found by its index or by the rank of an item in logarithmic time. A change
//! copies only the shared nodes on its path. Nodes are removed when they are empty, and never merged.

use std::sync::Arc;

use ecow::EcoVec;

/// A node with more children or pages is split.
const CHILDREN_MAX: usize = 32;

#[derive(Debug, Clone)]
pub(crate) struct Page {
    /// Identifies the page's row.
    pub(super) number: u64,
    /// The number of items, at least 1.
    pub(super) len: usize,
    pub(super) bytes: Arc<[u8]>,
}

/// Only the root can be empty.
#[derive(Debug, Clone)]
pub(super) struct PageTree {
    node: Node,
    pages: usize,
    items: usize,
}

#[derive(Debug, Clone)]
enum Node {
    Leaf(EcoVec<Page>),
    Branch(EcoVec<PageTree>),
}

impl Default for PageTree {
    fn default() -> Self {
        PageTree { node: Node::Leaf(EcoVec::new()), pages: 0, items: 0 }
    }
}

/// The child that has the page with this index, or else the last child, and the index within that child.
fn child_with(children: &[PageTree], mut page: usize) -> (usize, usize) {
    let mut child = 0;
    while child + 1 < children.len() && children[child].pages <= page {
        page -= children[child].pages;
        child += 1;
    }
    (child, page)
}

impl PageTree {
    fn new(node: Node) -> PageTree {
        let (pages, items) = match &node {
            Node::Leaf(pages) => (pages.len(), pages.iter().map(|page| page.len).sum()),
            Node::Branch(children) => children.iter().fold((0, 0), |sum, it| (sum.0 + it.pages, sum.1 + it.items)),
        };
        PageTree { node, pages, items }
    }

    pub(super) fn from_pages(pages: impl IntoIterator<Item = Page>) -> PageTree {
        let mut tree = PageTree::default();
        pages.into_iter().for_each(|page| tree.insert(tree.pages, page));
        tree
    }

    /// The number of pages.
    pub(super) fn len(&self) -> usize {
        self.pages
    }

    /// The number of items in all pages.
    pub(super) fn items(&self) -> usize {
        self.items
    }

    /// The page with this index, and the later pages of its leaf. Empty if there is no such page.
    fn leaf_from(&self, page: usize) -> &[Page] {
        match &self.node {
            Node::Leaf(pages) => pages.get(page..).unwrap_or_default(),
            Node::Branch(children) => {
                let (child, page) = child_with(children, page);
                children[child].leaf_from(page)
            }
        }
    }

    pub(super) fn get(&self, page: usize) -> Option<&Page> {
        self.leaf_from(page).first()
    }

    fn first(&self) -> Option<&Page> {
        match &self.node {
            Node::Leaf(pages) => pages.first(),
            Node::Branch(children) => children.first()?.first(),
        }
    }

    /// The pages from this index on.
    pub(super) fn iter_from(&self, mut page: usize) -> impl Iterator<Item = &Page> {
        let leaves = std::iter::from_fn(move || {
            let leaf = self.leaf_from(page);
            page += leaf.len();
            (!leaf.is_empty()).then_some(leaf)
        });
        leaves.flatten()
    }

    /// The page of the item that has `rank` items before it, and its index there. A greater rank gives the end of the last page.
    pub(super) fn locate(&self, mut rank: usize) -> (usize, usize) {
        let mut before = 0;
        let mut tree = self;
        loop {
            match &tree.node {
                Node::Leaf(pages) => {
                    let mut page = 0;
                    while page + 1 < pages.len() && pages[page].len <= rank {
                        rank -= pages[page].len;
                        page += 1;
                    }
                    return (before + page, rank.min(pages.get(page).map_or(0, |found| found.len)));
                }
                Node::Branch(children) => {
                    let mut child = 0;
                    while child + 1 < children.len() && children[child].items <= rank {
                        rank -= children[child].items;
                        before += children[child].pages;
                        child += 1;
                    }
                    tree = &children[child];
                }
            }
        }
    }

    /// The number of items in the pages before the one with this index.
    pub(super) fn items_before(&self, page: usize) -> usize {
        match &self.node {
            Node::Leaf(pages) => pages.iter().take(page).map(|page| page.len).sum(),
            Node::Branch(children) => {
                let (child, page) = child_with(children, page);
                children[..child].iter().map(|it| it.items).sum::<usize>() + children[child].items_before(page)
            }
        }
    }

    /// The last page that `is_before` accepts, with its index. It must accept all pages up to some point, and no later one.
    pub(super) fn last_before(&self, is_before: &impl Fn(&Page) -> bool) -> Option<(usize, &Page)> {
        match &self.node {
            Node::Leaf(pages) => pages.partition_point(is_before).checked_sub(1).map(|page| (page, &pages[page])),
            Node::Branch(children) => {
                let child = children.partition_point(|child| child.first().is_some_and(is_before)).checked_sub(1)?;
                let (page, found) = children[child].last_before(is_before)?;
                Some((children[..child].iter().map(|it| it.pages).sum::<usize>() + page, found))
            }
        }
    }

    /// Changes the page with this index, which must exist.
    pub(super) fn update<R>(&mut self, page: usize, change: impl FnOnce(&mut Page) -> R) -> R {
        let (old, new, result) = match &mut self.node {
            Node::Leaf(pages) => {
                let found = &mut pages.make_mut()[page];
                let old = found.len;
                let result = change(found);
                (old, found.len, result)
            }
            Node::Branch(children) => {
                let (child, page) = child_with(children, page);
                let child = &mut children.make_mut()[child];
                let old = child.items;
                let result = child.update(page, change);
                (old, child.items, result)
            }
        };
        self.items = self.items + new - old;
        result
    }

    /// Adds a page, which gets this index.
    pub(super) fn insert(&mut self, at: usize, page: Page) {
        if let Some(upper) = self.insert_below(at, page) {
            *self = PageTree::new(Node::Branch([std::mem::take(self), upper].into()));
        }
    }

    /// Returns the upper half of this node if it was split.
    fn insert_below(&mut self, at: usize, page: Page) -> Option<PageTree> {
        fn split<T: Clone>(node: &mut EcoVec<T>) -> Option<EcoVec<T>> {
            if node.len() <= CHILDREN_MAX {
                return None;
            }
            let mut all = std::mem::take(node).into_iter();
            *node = all.by_ref().take(CHILDREN_MAX / 2).collect();
            Some(all.collect())
        }
        self.pages += 1;
        self.items += page.len;
        let upper = PageTree::new(match &mut self.node {
            Node::Leaf(pages) => {
                pages.insert(at, page);
                Node::Leaf(split(pages)?)
            }
            Node::Branch(children) => {
                let (child, at) = child_with(children, at);
                let upper = children.make_mut()[child].insert_below(at, page)?;
                children.insert(child + 1, upper);
                Node::Branch(split(children)?)
            }
        });
        self.pages -= upper.pages;
        self.items -= upper.items;
        Some(upper)
    }

    /// Removes the page with this index, which must exist.
    pub(super) fn remove(&mut self, at: usize) -> Page {
        let page = match &mut self.node {
            Node::Leaf(pages) => pages.remove(at),
            Node::Branch(children) => {
                let (child, at) = child_with(children, at);
                let page = children.make_mut()[child].remove(at);
                if children[child].pages == 0 {
                    children.remove(child);
                }
                // A branch always has two children, so the depth stays logarithmic when a queue moves through the tree.
                if children.len() == 1 {
                    self.node = children.remove(0).node;
                }
                page
            }
        };
        self.pages -= 1;
        self.items -= page.len;
        page
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn depth(tree: &PageTree) -> usize {
        match &tree.node {
            Node::Leaf(_) => 1,
            Node::Branch(children) => 1 + children.iter().map(depth).max().unwrap_or_default(),
        }
    }

    fn page(number: usize) -> Page {
        Page { number: number as u64, len: 1 + number % 5, bytes: Arc::new([]) }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn it_behaves_like_a_vector(steps in prop::collection::vec((0..5u8, any::<usize>(), 1..150usize), 0..80)) {
            let (mut tree, mut expected) = (PageTree::default(), Vec::new());
            for (kind, place, count) in steps {
                let (saved, before) = (tree.clone(), expected.clone());
                let at = place % (expected.len() + 1);
                for number in place / 2..place / 2 + count {
                    if kind < 3 {
                        tree.insert(at, page(number));
                        expected.insert(at, number);
                    } else if at < expected.len() && kind == 3 {
                        prop_assert_eq!(tree.remove(at).number as usize, expected.remove(at));
                    } else if at < expected.len() {
                        tree.update(at, |old| *old = page(number));
                        expected[at] = number;
                    }
                }
                prop_assert!(saved.iter_from(0).map(|it| it.number as usize).eq(before));
                prop_assert!(tree.iter_from(at).map(|it| it.number as usize).eq(expected[at..].iter().copied()));
                let items = |pages: &[usize]| pages.iter().map(|number| page(*number).len).sum::<usize>();
                prop_assert_eq!((tree.len(), tree.items()), (expected.len(), items(&expected)));
                if at < expected.len() {
                    prop_assert_eq!(tree.items_before(at), items(&expected[..at]));
                    prop_assert_eq!(tree.locate(items(&expected[..at])), (at, 0));
                }
            }
        }
    }

    #[test]
    fn a_queue_keeps_the_tree_flat() {
        let mut tree = PageTree::from_pages((0..2_000).map(page));
        for number in 2_000..100_000 {
            tree.insert(tree.len(), page(number));
            tree.remove(0);
        }
        assert!(depth(&tree) <= 4, "{}", depth(&tree));
        let found = tree.last_before(&|page| page.number <= 99_000).map(|(at, page)| (at, page.number));
        assert_eq!(found, Some((1_000, 99_000)));
    }
}
