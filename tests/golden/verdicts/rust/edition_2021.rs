fn main() {
    let gen = [(1, &2)];
    println!("{}", gen.iter().map(|(a, &b)| a + b).sum::<u8>());
}
