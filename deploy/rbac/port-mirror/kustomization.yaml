# Who may see and who may change port mirrors. A PortMirror writes to a switch, and the credential of a switch cannot
# be narrowed to "may only set a mirror": the one place to control it is who may create the resource. So only the overlay
# of an embedded appliance includes this component, and no other role names the resource. An installation that never binds
# port-mirror-admin has a Trawl that cannot reconfigure any device. To have the roles, add to your overlay:
#
#   components:
#     - ../../rbac
#     - ../../rbac/port-mirror
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - viewer.yaml
  - admin.yaml
