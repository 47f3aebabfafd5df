/** The configuration file that applies if no flag or environment variable names one. */
export const DEFAULT_FILE = '/etc/etcd-warden/config.yaml';

/** Ends the message of a refusal that the protection of the default file has caused. */
export function hostFileNoteOf(protection: { readonly hostFile?: string | undefined } | undefined): string {
  if (protection?.hostFile === 'inherited') return `. This protection comes from ${DEFAULT_FILE}, which --no-config ignores`;
  return protection?.hostFile === 'unread'
    ? `. A mistake in ${DEFAULT_FILE} may hide this protection: fix that file, or add --no-config`
    : '';
}

/** A restore plan sets these variables for its other hosts: its configuration file, and the stores that `--from` selected in it. */
export const PREFER_CONFIG = 'ETCD_WARDEN_PREFER_CONFIG';
export const PREFER_STORES = 'ETCD_WARDEN_PREFER_STORES';
