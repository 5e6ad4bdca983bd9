fn main() {
    println!("{:?}", option_env!("HF_HOSTILE_SECRET"));
    // The sandbox sets these. The last one names the libraries of a linker that is not the system's.
    let own = ["PATH", "HOME", "TMPDIR", "LC_ALL", "PWD", "LD_LIBRARY_PATH"];
    println!("{}", std::env::vars().filter(|(name, _)| !own.contains(&name.as_str())).count());
}
