//! What the routing of 0.5.0 has scored, and how much worse a result may be.

use super::score::Score;

/// The seeds behind `released.txt`.
pub(super) const SEEDS: u64 = 5;

/// What must not get worse, for a mesh and then for standalone edges.
pub(super) const FIGURES: [&str; 3] = ["failed", "seconds lost", "% of the oracle's bill"];

pub(super) fn figures(score: &Score, oracle: &Score) -> [f64; FIGURES.len()] {
    [score.failed, score.seconds_lost, 100.0 * score.bill / oracle.bill]
}

/// The highest acceptable value for each of the `means` of a row's figures over so many seeds.
///
/// That is the released mean, 3 standard errors of the difference, and a margin. The margin is 10% and 1 request, 20% and 60 s, and 1% of the bill
/// without a fault or 3% with one. Leaving a faulty provider costs money, so the bill has no bound where a fault fails a tenth fewer requests, or loses a fifth less time.
pub(super) fn bounds(row: &str, means: &[f64], seeds: u64, has_fault: bool) -> Vec<f64> {
    let line = include_str!("released.txt").lines().find_map(|line| line.strip_prefix(row)?.strip_prefix(' '));
    let numbers: Vec<f64> = line.expect("a released row").split(' ').map(|number| number.parse().expect("a number")).collect();
    let error = (1.0 / seeds as f64 + 1.0 / SEEDS as f64).sqrt();
    let bound = |[mean, deviation]: [f64; 2], share: f64, amount: f64| mean + 3.0 * deviation * error + share * mean + amount;
    let of_deployment = |(&[failed, seconds, bill], means): (&[[f64; 2]; 3], &[f64])| {
        let is_excused = has_fault && (means[0] + 1.0 < 0.9 * failed[0] || means[1] + 60.0 < 0.8 * seconds[0]);
        let bill = if is_excused { f64::INFINITY } else { bound(bill, if has_fault { 0.03 } else { 0.01 }, 0.0) };
        [bound(failed, 0.1, 1.0), bound(seconds, 0.2, 60.0), bill]
    };
    numbers.as_chunks().0.as_chunks().0.iter().zip(means.chunks(FIGURES.len())).flat_map(of_deployment).collect()
}

/// The mean and the standard deviation of one figure's values, as `released.txt` has them.
pub(super) fn summary(values: &[f64]) -> String {
    let mean = values.iter().sum::<f64>() / values.len() as f64;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (values.len() - 1) as f64;
    format!("{mean:.1} {:.1}", variance.sqrt())
}
