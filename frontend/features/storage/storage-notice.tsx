import { useEffect, useSyncExternalStore } from "react";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { databaseProblem } from "./browser-store.ts";
import styles from "./storage-notice.module.css";
import { onStorageProblem, storageProblems } from "./storage-problems.ts";

/** Says what is wrong with this browser's stored data: it is newer or damaged, or another tab blocks its upgrade. */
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
