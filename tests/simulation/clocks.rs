//! Wrong clocks, and clocks that are corrected.
