import styles from "./log.module.css";

/** A drop-down for choosing a worker. If `all` is given, it labels an extra option that selects all workers. */
export function WorkerSelect(props: {
  count: number;
  rank: number | undefined;
  all?: string;
  onChoose: (rank: number | undefined) => void;
}) {
  if (props.count < 2) return null;
  return (
    <select
      aria-label="Worker"
      className={styles.select}
      value={props.rank ?? ""}
      onChange={({ target }) => props.onChoose(target.value === "" ? undefined : Number(target.value))}
    >
      {props.all && <option value="">{props.all}</option>}
      {[...Array(props.count).keys()].map((rank) => (
        <option key={rank} value={rank}>
          worker-{rank}
        </option>
      ))}
    </select>
  );
}
