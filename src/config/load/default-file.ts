/** The configuration file that applies if no flag or environment variable names one. */
export const DEFAULT_FILE = '/etc/etcd-warden/config.yaml';

/** Ends the message of a refusal that the protection of the default file has caused. */
export function hostFileNoteOf(protection: { readonly hostFile?: string | undefined } | undefined): string {
  const { hostFile } = protection ?? {};
  if (hostFile === 'unread') return `. A mistake in ${DEFAULT_FILE} may hide this protection: fix that file, or add --no-config`;
  const isInherited = hostFile === 'inherited' || hostFile === 'if-signed';
  return isInherited ? `. This protection comes from ${DEFAULT_FILE}, which --no-config ignores` : '';
}

/** A restore plan sets these variables for its other hosts: its configuration file, and the stores that `--from` selected in it. */
export const PREFER_CONFIG = 'ETCD_WARDEN_PREFER_CONFIG';
export const PREFER_STORES = 'ETCD_WARDEN_PREFER_STORES';
