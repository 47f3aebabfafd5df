/**
 * Tells `systemctl reload` whether the daemon has accepted the file. `ExecReload=` of the unit opens a pipe in the
 * service's private /tmp, sends SIGHUP, and waits for one line. It needs only the shell, so it also works where a
 * drop-in gives the binary another path.
 */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';

export const RELOAD_PIPE = '/tmp/etcd-warden-reload';

/** The unit fails for any other line. */
const SUCCESS = 'reloaded';
/** With up to four bytes for each, the line fits into an empty pipe of one page. */
const MAX_CHARACTERS = 1_000;

/** Never rejects. */
export type ReloadReply = (refusal: string | undefined) => Promise<void>;

/**
 * Call this before the file is read, so that the reply is not about an earlier version of it.
 * @returns undefined if no process waits for a reply
 */
export async function openReloadReply(path = RELOAD_PIPE): Promise<ReloadReply | undefined> {
  const pipe = await open(path, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW).catch(() => undefined);
  if (pipe === undefined) return undefined;
  return async (refusal) => {
    const text = refusal === undefined ? SUCCESS : `the daemon keeps its old configuration: ${refusal}`;
    try {
      // Outside the service, any user can create this path.
      const found = await pipe.stat();
      const isOwnPipe = found.isFIFO() && found.uid === process.geteuid?.();
      if (isOwnPipe) await pipe.write(`${text.replaceAll(/\s+/g, ' ').slice(0, MAX_CHARACTERS)}\n`);
    } catch {
      // The reader has timed out. The log has the result.
    } finally {
      await pipe.close().catch(() => {});
    }
  };
}
