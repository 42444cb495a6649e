//! An array that takes its memory in pages, when they are first written.

const PAGE_ITEMS: usize = 128;

#[derive(Debug)]
pub(super) struct Paged<T>(Box<[Option<Box<[T; PAGE_ITEMS]>>]>);

impl<T: Copy + Default> Paged<T> {
    /// Rounds the length down to whole pages, of which it has at least one.
    pub fn new(length: usize) -> Self {
        Self(vec![None; (length / PAGE_ITEMS).max(1)].into())
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.0.len() * PAGE_ITEMS
    }

    #[inline]
    pub fn get(&self, index: usize) -> Option<&T> {
        Some(&self.0[index / PAGE_ITEMS].as_ref()?[index % PAGE_ITEMS])
    }

    #[inline]
    pub fn get_mut(&mut self, index: usize) -> &mut T {
        &mut self.0[index / PAGE_ITEMS].get_or_insert_with(Self::new_page)[index % PAGE_ITEMS]
    }

    #[inline]
    pub fn visit_memory(&self, index: usize, each: impl Fn(*const u8, usize)) {
        if let Some(item) = self.get(index) {
            each(std::ptr::from_ref(item).cast(), size_of::<T>());
        }
    }

    #[cold]
    #[inline(never)]
    fn new_page() -> Box<[T; PAGE_ITEMS]> {
        Box::new([T::default(); PAGE_ITEMS])
    }
}
