export function processTraits(): unknown[];
