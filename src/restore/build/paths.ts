/** The staging directory for copies on other hosts. Unlike /tmp, it is disk-backed on every system. */
export const STAGING_DIR = '/var/tmp/etcd-warden-restore';
