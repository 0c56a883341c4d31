// SPDX-License-Identifier: Apache-2.0
//! Links the installed libmeshsync and libmeshsync-ml, or else builds them from this repository.

use std::{env, error::Error, path::Path, process::Command};

fn build_from_source() -> Result<(), Box<dyn Error>> {
    let root = Path::new("../../..");
    let out = env::var("OUT_DIR")?;
    if env::var("HOST")? != env::var("TARGET")? {
        return Err("this is a cross build".into());
    } else if !root.join("include/meshsync").exists() {
        return Err("this copy of the crate lacks the C sources".into());
    } else if out.contains(char::is_whitespace) {
        return Err("make cannot build in a path with spaces; set CARGO_TARGET_DIR".into());
    }
    let status = Command::new("make")
        .current_dir(root)
        .env("MAKEFLAGS", env::var("CARGO_MAKEFLAGS").unwrap_or_default())
        .args([&format!("O={out}"), "lib", "ml", "pc"])
        .status()
        .map_err(|error| format!("make cannot be run: {error}"))?;
    if !status.success() {
        return Err("make failed; its output is above".into());
    }
    println!("cargo::rerun-if-changed=../../../lib\ncargo::rerun-if-changed=../../../include");
    println!("cargo::rustc-link-search=native={out}");
    for library in ["meshsync-ml", "meshsync"] {
        println!("cargo::rustc-link-lib=static={library}");
        let text = std::fs::read_to_string(format!("{out}/{library}.pc"))?;
        let required = text.lines().filter_map(|line| line.strip_prefix("Requires.private:"));
        for name in required.flat_map(str::split_whitespace) {
            pkg_config::probe_library(name.trim_end_matches("-static"))?;
        }
    }
    Ok(())
}

fn main() {
    let version = env!("CARGO_PKG_VERSION");
    let Err(missing) = pkg_config::Config::new().atleast_version(version).probe("meshsync-ml")
    else {
        return;
    };
    if let Err(cause) = build_from_source() {
        eprintln!("{missing}\nmeshsync-ml {version} is not installed, and was not built: {cause}.");
        eprintln!("Install it with `make install-ml`, or add its folder to PKG_CONFIG_PATH.");
        std::process::exit(1);
    }
}
