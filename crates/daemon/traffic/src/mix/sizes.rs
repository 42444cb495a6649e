//! The sizes of flows. They are fitted to four billion flows of a campus (Jurkiewicz et al., arXiv 1809.03486), of whose
//! bytes the first 10 kB, 100 kB and 1 MB of each flow are about 1.9, 5.3 and 14 %, and of which 98.4 % are below 100 kB.

/// Sizes in bytes, and the share of the flows that are larger. Between two rows it follows a power law.
const LARGER: [(f64, f64); 9] = [
    (150.0, 1.0),
    (300.0, 0.55),
    (1e3, 0.25),
    (1e4, 0.057),
    (1e5, 0.016),
    (1e6, 0.004),
    (1e7, 0.001),
    (1e8, 1e-4),
    (1e9, 6e-6),
];
pub(super) const CLASSES: usize = LARGER.len() - 1;
/// The steps in which a mean is computed.
const STEPS: u32 = 1000;

/// The flows between two rows.
#[derive(Debug)]
pub(super) struct SizeClass {
    rows: [(f64, f64); 2],
    /// What the class adds to the mean size of all flows.
    pub mean_bytes: f64,
}

impl SizeClass {
    pub fn new(number: usize) -> Self {
        let rows = [LARGER[number], LARGER[number + 1]];
        let mut class = Self {
            rows,
            mean_bytes: 0.0,
        };
        let sizes = (0..STEPS).map(|step| class.at((f64::from(step) + 0.5) / f64::from(STEPS)));
        class.mean_bytes = sizes.sum::<u64>() as f64 / f64::from(STEPS) * (rows[0].1 - rows[1].1);
        class
    }

    /// The size that this fraction of the class exceeds.
    pub fn at(&self, fraction: f64) -> u64 {
        let [(small, many), (large, few)] = self.rows;
        let larger = few + fraction * (many - few);
        (small * (large / small).powf((larger / many).ln() / (few / many).ln())) as u64
    }
}
