//! WIDTH HEIGHT: reads pictures as RGB bytes from standard input. The first is the original; prints the SSIMULACRA2 of each other.
use fast_ssim2::{PixelDescriptor, PixelSlice, Ssimulacra2Reference};
use std::io::{Read, stdin};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let size: Vec<u32> = std::env::args().skip(1).map(|side| side.parse()).collect::<Result<_, _>>()?;
    let row = size[0] as usize * 3;
    let mut pixels = vec![0; row * size[1] as usize];
    let mut original = None;
    while stdin().read_exact(&mut pixels).is_ok() {
        let picture = PixelSlice::new(&pixels, size[0], size[1], row, PixelDescriptor::RGB8_SRGB)?;
        match &original {
            None => original = Some(Ssimulacra2Reference::new(&picture)?),
            Some(original) => println!("{}", original.compare(&picture)?),
        }
    }
    Ok(())
}
