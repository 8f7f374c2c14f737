// The revisions of a workload: the pod templates that it has had. A Deployment keeps each in a ReplicaSet, and a
// StatefulSet or DaemonSet in a ControllerRevision. Pure.

import {ownedBy, owner} from './state.js';

/** Why there is a revision, in the words of its author. */
export const CAUSE = 'kubernetes.io/change-cause';

/** The label that says from which ControllerRevision a pod is. */
const REVISION_LABEL = 'controller-revision-hash';

/** Whether a ReplicaSet belongs to a Deployment. */
export const isRevision = (replicaSet) => owner(replicaSet)?.kind === 'Deployment';

/** Its number; 0 if it has none yet. */
export const revisionOf = ({metadata}) => Number(metadata.annotations?.['deployment.kubernetes.io/revision'] ?? 0);

/** The revisions of a Deployment, the newest first. */
export const revisionsOf =
  (deployment,
   replicaSets) => [...ownedBy(deployment.metadata.uid, replicaSets)].sort((a, b) => revisionOf(b) - revisionOf(a));

/** The same as `Revision`s, the form that all kinds share. */
export const deploymentRevisions = (deployment, replicaSets) =>
  revisionsOf(deployment, replicaSets)
    .map(
      ({metadata, spec, status}) =>
        ({metadata, number: revisionOf({metadata}), template: withoutHash(spec.template), pods: status?.replicas ?? 0})
    );

/** The `Revision`s of a StatefulSet or a DaemonSet, the newest first. `pods` are its own. */
export function setRevisions(set, controllerRevisions, pods) {
  const kept = ownedBy(set.metadata.uid, controllerRevisions).filter(({data}) => data?.spec?.template?.spec);
  const revisions = kept.map(({metadata, revision, data}) => {
    const {$patch, ...template} = data.spec.template;
    // The pods of a StatefulSet have the whole name in their label.
    const labels = [metadata.name, metadata.labels?.[REVISION_LABEL]].filter(Boolean);
    const own = pods.filter((pod) => labels.includes(pod.metadata.labels?.[REVISION_LABEL]));
    return {metadata, number: revision, template, pods: own.length};
  });
  return revisions.sort((a, b) => b.number - a.number);
}

/** The template of a ReplicaSet as its Deployment has it. */
function withoutHash(template) {
  const copy = structuredClone(template);
  delete copy.metadata.labels['pod-template-hash'];
  return copy;
}

/** The JSON patch that brings the template of a revision back, and with it the reason for that revision. */
export function goingBack(workload, {metadata, template}) {
  const path = `/metadata/annotations/${CAUSE.replace('/', '~1')}`;
  const cause = metadata.annotations?.[CAUSE];
  return [
    {op: 'replace', path: '/spec/template', value: template},
    cause !== undefined && !workload.metadata.annotations && {op: 'add', path: '/metadata/annotations', value: {}},
    cause !== undefined ? {op: 'add', path, value: cause} :
                          workload.metadata.annotations?.[CAUSE] !== undefined && {op: 'remove', path},
  ].filter(Boolean);
}
