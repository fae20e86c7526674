import { useEffect, useSyncExternalStore } from "react";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { databaseProblem } from "./browser-store.ts";
import styles from "./storage-notice.module.css";
import { onStorageProblem, storageProblems } from "./storage-problems.ts";

/** Warns if this browser's stored data is damaged or from a newer app version, or if another tab blocks its upgrade. */
export function StorageNotice() {
  const problems = useSyncExternalStore(onStorageProblem, storageProblems, storageProblems);
  useEffect(() => void databaseProblem(), []);
  if (problems.length === 0) return null;
  return (
    <div className={styles.problems}>
      {problems.map((problem) => (
        <ErrorNotice key={problem.message} error={problem} />
      ))}
    </div>
  );
}
