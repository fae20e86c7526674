import { PageHeader } from "../../ui/page.tsx";
import { VerifyFiles } from "./verify-files.tsx";

export function VerifyPage() {
  return (
    <>
      <PageHeader
        title="Verify a result"
        lead="Check that files are what a provider signed and the chain recorded. You need no account."
      />
      <VerifyFiles />
    </>
  );
}
