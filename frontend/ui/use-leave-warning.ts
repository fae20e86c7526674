import { useEffect } from "react";

/** Makes the browser ask before it closes or reloads the tab, while `isBusy` is true. */
export function useLeaveWarning(isBusy: boolean): void {
  useEffect(() => {
    if (!isBusy) return;
    const warn = (leaving: Event): void => leaving.preventDefault();
    addEventListener("beforeunload", warn);
    return () => removeEventListener("beforeunload", warn);
  }, [isBusy]);
}
