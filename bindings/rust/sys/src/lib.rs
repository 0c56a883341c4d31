// SPDX-License-Identifier: Apache-2.0
//! Raw declarations of libmeshsync and libmeshsync-ml. The C headers state the contracts.
//!
//! `Default` gives a struct of zeros, with `size` set if it has one. A name that is a keyword ends
//! in an underscore, as in `type_`.
#![no_std]
#![allow(non_camel_case_types)]

use core::ffi::{c_char, c_int, c_void};

/// 0 for success, or a negative error code.
pub type meshsync_status = i32;

macro_rules! handle {
    ($name:ident) => {
        /// The target of a handle, which must never be dereferenced.
        #[repr(C)]
        pub struct $name([u8; 0], core::marker::PhantomData<*mut u8>);
    };
}

macro_rules! default {
    ($name:ident $(, $size:ident)?) => {
        impl Default for $name {
            #[inline]
            fn default() -> Self {
                // SAFETY: zero is a valid number, raw pointer and optional function pointer.
                Self { $($size: size_of::<Self>(),)? ..unsafe { core::mem::zeroed() } }
            }
        }
    };
}

/// Compares a struct with the layout that the C compiler reported.
macro_rules! layout {
    ($name:ident $size:literal: $($member:ident $offset:literal),*) => {
        #[cfg(target_pointer_width = "64")]
        const _: () = assert!(
            size_of::<$name>() == $size $(&& core::mem::offset_of!($name, $member) == $offset)*
        );
    };
}

include!("generated.rs");
