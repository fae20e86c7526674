import dynamic from "next/dynamic";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { PageHeader } from "../../ui/page.tsx";
import styles from "./verify.module.css";
import { VerifyFiles } from "./verify-files.tsx";

const VerifyExample = dynamic(async () => (await import("./verify-example.tsx")).VerifyExample);

export function VerifyPage() {
  const [isExample, setExample] = useState(false);
  return (
    <>
      <PageHeader
        title="Verify a result"
        lead="Check that files are what a provider signed and the chain recorded. You need no account."
        action={
          <Button onClick={() => setExample(!isExample)}>
            {isExample ? "Verify my own files" : "Try an example"}
          </Button>
        }
      />
      {isExample ? (
        <div className={styles.verify}>
          <VerifyExample />
        </div>
      ) : (
        <VerifyFiles />
      )}
    </>
  );
}
