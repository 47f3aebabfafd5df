/** The kernel's NFS server and Samba, in a guest that also mounts their shares. */
import { type Guest, GUEST_DISK } from './guest.ts';

export type Protocol = 'NFS' | 'SMB';

export interface Share {
  /** The mount point. */
  readonly path: string;
  /** The directory on the server. */
  readonly exported: string;
  /** Lets the share grow by this much. */
  setQuota(spareKib: number): Promise<void>;
  /** Stops exporting an NFS share, which leaves its mount stale. */
  withdraw(): Promise<void>;
}

export interface FileServer {
  /** Creates and mounts an empty share, whose files belong to a user of its own. */
  mount(protocol: Protocol, options?: string): Promise<Share>;
  /** Stops the NFS server while `work` runs. Calls to its hard mounts block meanwhile. */
  withoutNfs(work: () => Promise<void>): Promise<void>;
}

const DISK = '/srv/disk';
/** The root of the NFS namespace. Each export is a mount below it, because a plain directory would inherit its options. */
const NFS_ROOT = '/srv/nfs';
const FIRST_UID = 2_000;

/** Samba reads its configuration again for each connection. */
const SMB_CONF = `[global]
interfaces = lo
bind interfaces only = yes
smb ports = 445
map to guest = bad user
load printers = no
`;

/** The server's grace period would block the first writes. */
const START_NFS = `
rpc.nfsd -N 3 -G 10 -L 10 4
echo Y >/proc/fs/nfsd/v4_end_grace || true`;

const START = `
mkdir -p ${DISK} ${NFS_ROOT} /var/lib/nfs/v4recovery /var/lib/samba/private /var/log/samba /run/samba /etc/samba
mkfs.ext4 -q -m 0 -O quota ${GUEST_DISK}
mount -o usrquota ${GUEST_DISK} ${DISK}
touch /var/lib/nfs/{etab,rmtab}
mount -t nfsd nfsd /proc/fs/nfsd
exportfs -i -o ro,fsid=0,no_subtree_check,insecure 127.0.0.1:${NFS_ROOT}
rpc.mountd -N 2 -N 3
${START_NFS}
echo '${SMB_CONF}' >/etc/samba/smb.conf
smbd --daemon
until ss -Hltn 'sport = 445' | grep -q .; do sleep 0.5; done`;

export async function startFileServer(guest: Guest): Promise<FileServer> {
  await guest.sh(START);
  let shares = 0;
  return {
    async withoutNfs(work) {
      await guest.sh('rpc.nfsd 0');
      try {
        await work();
      } finally {
        await guest.sh(START_NFS);
      }
    },
    async mount(protocol, options = 'defaults') {
      const uid = FIRST_UID + shares++;
      const name = `share${uid}`;
      const [path, exported] = [`/mnt/${name}`, `${DISK}/${name}`];
      const mountNfs = `
        mount --bind --mkdir ${exported} ${NFS_ROOT}/${name}
        exportfs -i -o rw,fsid=${uid},root_squash,anonuid=${uid},anongid=${uid},no_subtree_check,insecure 127.0.0.1:${NFS_ROOT}/${name}
        mount -t nfs4 -o ${options} 127.0.0.1:/${name} ${path}`;
      const mountSmb = `
        printf '%s\\n' '[${name}]' 'path = ${exported}' 'guest ok = yes' 'read only = no' 'force user = ${name}' >>/etc/samba/smb.conf
        mount -t cifs -o guest,nosharesock,${options} //127.0.0.1/${name} ${path}`;
      await guest.sh(`
        echo '${name}:x:${uid}:${uid}::/:/bin/false' >>/etc/passwd
        echo '${name}:x:${uid}:' >>/etc/group
        mkdir ${path}
        install -d -o ${uid} -g ${uid} ${exported}
        ${protocol === 'NFS' ? mountNfs : mountSmb}`);
      return {
        path,
        exported,
        async setQuota(spareKib) {
          const limit = `$(($(du -sk ${exported} | cut -f1) + ${spareKib}))`;
          await guest.sh(`sync; setquota -u ${uid} 0 ${limit} 0 0 ${DISK}`);
        },
        async withdraw() {
          await guest.sh(`exportfs -u 127.0.0.1:${NFS_ROOT}/${name}`);
        },
      };
    },
  };
}
