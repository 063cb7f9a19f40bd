//! How a program that is linked statically, as `deploy/build` does it, finds the addresses of names.
//!
//! glibc loads a library for each source that /etc/nsswitch.conf names, such as mDNS, and these load the glibc of the system. A static
//! program has its own glibc. If the two are different versions, it can crash. Only files and DNS are a part of glibc itself, from version
//! 2.34 on.

#![allow(unsafe_code, reason = "only libc has the settings of its resolver")]

/// Lets a static program use /etc/hosts and DNS alone. Call it before there are threads.
pub(crate) fn without_libraries() {
    #[cfg(all(target_os = "linux", target_env = "gnu", target_feature = "crt-static"))]
    {
        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const libc::c_char, sources: *const libc::c_char) -> libc::c_int;
        }
        // SAFETY: both texts end with a zero, and no other thread resolves names. An error would leave the sources of the system.
        unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
    }
}
