import type { RunNotification } from "@dekuper/client/internal/tasks";

/** Shows a system notification, if the user has granted permission. */
export function showNotification({ name, words }: RunNotification): void {
  try {
    if (Notification.permission === "granted") new Notification(name, { body: words });
  } catch {
    // Phones show notifications only for installed apps.
  }
}
