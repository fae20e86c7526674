/** Writes seconds exactly, in the form that `--duration` and a task file take, such as `1h30m`. */
export function durationArgument(seconds: number): string {
  const counts = { d: seconds / 86_400, h: (seconds / 3600) % 24, m: (seconds / 60) % 60, s: seconds % 60 };
  return Object.entries(counts)
    .flatMap(([unit, count]) => (count < 1 ? [] : `${Math.floor(count)}${unit}`))
    .join("");
}
