//! Public items that only programs of earlier releases use. The modules that had them re-export them.

pub(crate) mod member_list;
pub(crate) mod rumor;
pub(crate) mod stream;
pub(crate) mod swim;
