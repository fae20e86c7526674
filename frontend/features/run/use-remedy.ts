import { diagnose, lastErrorIn } from "@dekuper/client/internal/progress";
import { findRemedy, type Remedy } from "@dekuper/client/internal/remedies";
import { endKindOf } from "@dekuper/client/internal/runs";
import { findPackageRemedy } from "@dekuper/project/packages";
import { skipToken, useQuery } from "@tanstack/react-query";
import { TASK_FILE } from "../draft/draft.ts";
import { usePaymentToken } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { useMachines } from "../submit/use-draft.ts";
import { idOf } from "../watch/run-states.ts";
import { failedRank, type RunSectionProps } from "../watch/run-view.ts";

/** Enough for a traceback, and for the report that torchrun appends to it. */
const SEARCHED_LOG_LINES = 100;

/** Returns what cures a failed run. Undefined while the page is still reading the run, and if nothing shows the cause. */
export function useRemedy({ run, view, spec }: RunSectionProps, hasFailed: boolean): Remedy | undefined {
  const machines = useMachines() ?? [];
  const token = usePaymentToken();
  const isLab = useNetwork().lab !== undefined;
  const { status, incidents = [] } = view;
  const isKnown = hasFailed && status && spec && token && (view.incidents || view.isSettled);
  const log = isKnown ? view.log.tail(failedRank(status), SEARCHED_LOG_LINES) : "";
  const find = async (): Promise<Remedy | null> => {
    if (!isKnown) return null;
    const kind = endKindOf(status);
    const remedy = await findRemedy({
      ...{ kind, spec, token, isLab, incidents, file: TASK_FILE },
      advice: diagnose({ kind, spec, log, incidents, extendedSeconds: run.extendedSeconds }),
      error: kind === "failed" ? lastErrorIn(log, incidents) : undefined,
      hadSetting: ({ name, value }) =>
        name === "with" && `${spec.setup}\n`.includes(`pip install ${value}\n`),
      machines: async () => machines,
      // The form can add only Python packages to a setup.
      findPackage: (lack) =>
        findPackageRemedy(lack).then((found) => (found?.flag === "with" ? found : undefined)),
    });
    return remedy ?? null;
  };
  const { data } = useQuery({
    queryKey: ["remedy", idOf(run), Boolean(isKnown), log, incidents.length, machines.length],
    queryFn: isKnown ? find : skipToken,
    networkMode: "always",
  });
  return data ?? undefined;
}
