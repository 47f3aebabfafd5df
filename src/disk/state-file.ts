/** A JSON file in the state directory. A reader continues without a file that is missing, unreadable or damaged. */
import { messageWithHint } from '../errors.ts';
import { isErrno } from '../util/errno.ts';
import { orUndefined, tryParseJson } from '../util/values.ts';
import { readSmallFile, removeSmallFile, replaceSmallFile } from './small-file.ts';

export interface StateFile<State> {
  /** Never rejects. */
  read(): Promise<ReadState<State>>;
  /** @throws the file system error */
  write(state: State): Promise<void>;
  /** @throws the file system error, unless the file is missing */
  remove(): Promise<void>;
}

interface ReadState<State> {
  /** The empty state if the file cannot be used. */
  readonly state: State;
  /** Why the file cannot be used. A missing file is no problem. */
  readonly problem: string | undefined;
}

interface StateFormat<State> {
  readonly empty: State;
  /** If false, the file may be empty after a power loss. */
  readonly synced: boolean;
  /** A file with more characters counts as damaged. */
  readonly maxLength?: number;
  readonly encode: (state: State) => unknown;
  /** Throws or returns undefined if the value is damaged or from a different version. */
  readonly decode: (value: unknown) => State | undefined;
  /** Says why the file does not apply here, even if it is intact. The text follows the path in the problem. */
  readonly mismatchOf?: (value: unknown) => string | undefined;
}

const DAMAGED = 'is damaged or from a different version';

export function stateFile<State>(path: string, format: StateFormat<State>): StateFile<State> {
  const { empty, synced, maxLength = Infinity, encode, decode, mismatchOf } = format;
  const unusable = (reason: string): ReadState<State> => ({ state: empty, problem: `${path} ${reason}` });

  function parse(text: string): ReadState<State> {
    const value = text.length > maxLength ? undefined : tryParseJson(text);
    if (value === undefined) return unusable(DAMAGED);
    const mismatch = mismatchOf?.(value);
    if (mismatch !== undefined) return unusable(mismatch);
    const state = orUndefined(() => decode(value));
    return state === undefined ? unusable(DAMAGED) : { state, problem: undefined };
  }

  function withoutFile(error: unknown): ReadState<State> {
    if (isErrno(error, 'ENOENT')) return { state: empty, problem: undefined };
    return unusable(`cannot be read: ${messageWithHint(error)}`);
  }

  return {
    read: () => readSmallFile(path).then(parse, withoutFile),
    write: (state) => replaceSmallFile(path, `${JSON.stringify(encode(state))}\n`, { synced }),
    remove: () => removeSmallFile(path),
  };
}
