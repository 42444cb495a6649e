# Roles for people, each a step up from the one before: viewer, analyst, operator, admin; and one for legal holds. Trawl
# itself needs none of them and binds none: bind those that your installation wants (docs/install/roles.md has the whole table). Who may
# reconfigure a switch is a decision of its own, so those roles are in a component of their own: port-mirror/.
#
# They are Roles and not ClusterRoles: Trawl accepts its resources in one namespace only, and a Role cannot be bound
# anywhere else by mistake.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - viewer.yaml
  - analyst.yaml
  - operator.yaml
  - admin.yaml
  - legal-hold.yaml
