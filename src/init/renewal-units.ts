/**
 * Renders the timer for the renewals that a path unit misses. inotify watches the file behind a symbolic link, and that
 * file stays as it is when the link is swapped.
 */
import { KEYS_CREDENTIAL_PREFIX } from '../platform/encryption-config.ts';
import { DAEMON_UNIT } from './installed-service.ts';
import { credentialsDirectoryOf } from './unit-environment.ts';
import { CERTIFICATES_UNIT, fileOf, word } from './units.ts';

export const RENEWAL_UNIT = 'etcd-warden-renewal';

/** Its arguments are pairs of a credential name and its source. It is a shell script, because Node would cost more each minute. */
const compareScriptOf = (optionalPattern: string, lastRenewal: string): string[] => [
  `cd ${credentialsDirectoryOf(DAEMON_UNIT)} 2>/dev/null || exit 0;`,
  'while [ $# -gt 0 ]; do',
  // The service starts without an optional file, so its absence must not hold back a certificate.
  `  [ -s "$2" ] && [ -e "$1" ] || case $1 in ${optionalPattern}) shift 2; continue;; *) exit 0;; esac;`,
  '  sources="$sources $(cksum <"$2")"; copies="$copies $(cksum <"$1")"; shift 2;',
  'done;',
  `[ "$sources" != "$copies" ] || exec rm -f ${lastRenewal};`,
  `[ "$sources$copies" != "$(cat ${lastRenewal} 2>/dev/null)" ] || exit 0;`,
  `echo "$sources$copies" >${lastRenewal};`,
  `systemctl start ${CERTIFICATES_UNIT}.service`,
];

/**
 * @param sources the files, by credential name
 * @param optional the names of those that may be missing, besides the API server's keys
 * @returns the contents, by path in the directory of units
 */
export function renewalUnitsOf(
  sources: ReadonlyMap<string, string>,
  optional: readonly string[] = [],
  unit = RENEWAL_UNIT,
): Record<string, string> {
  const pairs = Array.from(sources, ([name, path]) => `${name} ${word(path)}`);
  const script = compareScriptOf([`${KEYS_CREDENTIAL_PREFIX}*`, ...optional].join('|'), `/run/${unit}`);
  const command = ["/bin/sh -c '", ...script, "' sh", ...pairs].join(' \\\n  ');
  return {
    [`${unit}.service`]: fileOf([
      '[Unit]',
      'Description=etcd-warden, compares its certificates with their sources',
      'StartLimitIntervalSec=0',
      '',
      '[Service]',
      'Type=oneshot',
      'LogLevelMax=notice',
      'SyslogLevel=warning',
      'UMask=0077',
      '# It waits while a file is missing. A difference that a restart did not remove causes no second one.',
      `ExecStart=${command.replaceAll('$', () => '$$')}`,
    ]),
    [`${unit}.timer`]: fileOf([
      '[Unit]',
      'Description=etcd-warden, checks for renewed certificates',
      `PartOf=${DAEMON_UNIT}`,
      '',
      '[Timer]',
      'OnActiveSec=1s',
      'OnUnitInactiveSec=1min',
      'AccuracySec=1s',
    ]),
  };
}
