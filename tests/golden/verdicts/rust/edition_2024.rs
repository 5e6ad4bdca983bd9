fn doubled(numbers: &[u8]) -> impl Iterator<Item = u8> {
    numbers.iter().map(|n| 2 * n)
}

fn later() -> impl Future<Output = u8> {
    (async |n: u8| n + 1)(1)
}

fn main() {
    let _ = later();
    println!("{}", doubled(&[1, 2]).sum::<u8>());
}
