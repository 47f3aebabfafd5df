apiVersion: v2
name: etcd-warden
description: Backs up, restores and maintains etcd clusters
type: application
version: 4.0.0
appVersion: 4.0.0
kubeVersion: '>=1.27.0-0'
keywords: [etcd, backup, restore, disaster-recovery, kubernetes]
annotations:
  artifacthub.io/category: storage
  artifacthub.io/license: Apache-2.0
