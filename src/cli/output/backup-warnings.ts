/** Formats the warnings of a backup that was just taken. JSON and `show` have each of them in full. */
import { isShortfall, type WarningCode } from '../../format/backup-warnings.ts';
import type { Manifest } from '../../format/types.ts';
import { type Text, withWholeCommands } from './text.ts';

type Warnings = Manifest['warnings'];

/** These hold for every backup until the setup changes. Once a backup has explained one, a line is enough, unless backups get lost. */
const REMINDERS: Readonly<Record<string, string>> = {
  'shared-device': "backups are still written to etcd's disk",
  'control-plane-keys-missing': 'the keys that rebuild Kubernetes are still not backed up',
  'encryption-config-not-stored': "the API server's encryption keys are still not backed up",
  'encryption-keys-untried': "the API server's encryption keys are still not tested",
  'v2-data-not-backed-up': 'the data of the v2 store is still not backed up',
  'etcd-too-new': 'this etcd is still newer than the tested releases',
} satisfies Partial<Record<WarningCode, string>>;

const NOSPACE: WarningCode = 'nospace-armed';

/** @param earlier the warnings of the backup before */
export function backupWarningsText(warnings: Warnings, earlier: Warnings): Text {
  const hasNoSpace = warnings.some(({ code }) => code === NOSPACE);
  // The line of the proof says why there is none. Under NOSPACE, nobody can take the lock.
  const implied = new Set<string>((hasNoSpace ? ['unproved', 'no-lock'] : ['unproved']) satisfies WarningCode[]);
  return warnings.filter(({ code }) => !implied.has(code)).map((warning) => withWholeCommands(lineOf(warning, earlier)));
}

function lineOf(warning: Warnings[number], earlier: Warnings): string {
  const { code, message } = warning;
  if (isShortfall(warning)) return `NOT AS CONFIGURED: ${message}`;
  if (code === NOSPACE) return `warning: ${message}. To recover, run \`etcd-warden defrag --all\``;
  const isRepeated = earlier.some((each) => each.code === code && each.message === message);
  const reminder = isRepeated ? REMINDERS[code] : undefined;
  return reminder === undefined ? `warning: ${message}` : `warning: ${reminder} (see \`show\`)`;
}
