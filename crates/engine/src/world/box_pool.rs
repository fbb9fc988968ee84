//! A pool of reusable boxes, so that most messages can be sent without allocating.

/// A free list of boxes.
#[derive(Debug)]
pub(super) struct BoxPool<T> {
    #[allow(clippy::vec_box, reason = "the pool exists to reuse the box allocations")]
    boxes: Vec<Box<T>>,
}

impl<T> Default for BoxPool<T> {
    fn default() -> BoxPool<T> {
        BoxPool { boxes: Vec::new() }
    }
}

/// Cloning returns an empty pool, since the boxes hold no useful data.
impl<T> Clone for BoxPool<T> {
    fn clone(&self) -> BoxPool<T> {
        BoxPool::default()
    }
}

impl<T> BoxPool<T> {
    /// Boxes a value, reusing an allocation if one is available.
    #[inline]
    pub(super) fn pack(&mut self, content: T) -> Box<T> {
        match self.boxes.pop() {
            Some(mut spare) => {
                *spare = content;
                spare
            }
            None => Box::new(content),
        }
    }

    /// Moves a value out of its box and returns the box to the pool, leaving a placeholder inside.
    #[inline]
    pub(super) fn unpack(&mut self, mut full: Box<T>, placeholder: T) -> T {
        let content = std::mem::replace(&mut *full, placeholder);
        self.boxes.push(full);
        content
    }
}
