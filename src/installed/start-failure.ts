/** Explains from its journal why the unit of a probe did not start. Pure. */

/** systemd logs these while it loads a unit, such as for each directive of a later version, and goes on. */
const LOAD_WARNING = /^\/\S+:\d+: (Unknown |.*\bignoring\b)|Proceeding anyway/i;
/** systemd 257 logs this for each optional credential that the host lacks, and goes on. */
const SKIPPED_CREDENTIAL = /^Couldn't read inherited credential .*, skipping/;
const CREDENTIALS_FAILURE = /243\/CREDENTIALS|at step CREDENTIALS/;
const SELINUX_ADVICE = [
  'SELinux may forbid systemd to read a file of LoadCredential=, such as one in /root (admin_home_t) or of RKE2 (rke2_tls_t).',
  '`ausearch -m avc -ts recent` shows a denial. Allow it with audit2allow, or load a copy in /etc, as in docs/reference/systemd.md#selinux',
].join(' ');

/**
 * The first lines have the cause, and later ones only its effects.
 * @returns an empty string if the journal has no cause
 */
export function startFailureOf(unit: string, journal: string, isSelinuxEnforcing: boolean): string {
  const lines = journal.replaceAll(`${unit}: `, '').split('\n');
  const causes = lines.filter((line) => !isHarmless(line));
  const cause = causes.slice(0, 2).join('; ');
  const mayBeDenied = isSelinuxEnforcing && CREDENTIALS_FAILURE.test(journal) && !cause.includes('No such file');
  return mayBeDenied ? `${cause}. ${SELINUX_ADVICE}` : cause;
}

function isHarmless(line: string): boolean {
  return line.trim() === '' || line.startsWith('Starting ') || LOAD_WARNING.test(line) || SKIPPED_CREDENTIAL.test(line);
}
