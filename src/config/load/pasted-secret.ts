/** Keeps a secret out of errors if it was pasted in place of the path of its file. */
import type { FileAccess } from './file-access.ts';
import type { Entry } from './schema.ts';

export const HIDDEN_PATH_NOTE = 'its value is not shown, because it may be a secret instead of a path';

const EVIDENT_PATH = /^(?:\.{0,2}\/|credential:)|\.[a-z]{3,4}$/;
/** An encoded key can start with a slash too. */
const BASE64_KEY = /^[A-Za-z0-9+/]{40,}=*$/;

/** Whether the value of a file option neither looks like a path nor names a file. */
export function mayBePastedSecret({ given, value }: Entry, files: FileAccess): boolean {
  if (given === undefined) return false;
  const text = String(given).trim();
  const looksLikePath = EVIDENT_PATH.test(text) && !BASE64_KEY.test(text);
  return !looksLikePath && files.stat(String(value)) === undefined;
}
