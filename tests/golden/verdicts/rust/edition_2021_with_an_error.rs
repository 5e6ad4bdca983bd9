fn main() {
    let gen = missing;
}
