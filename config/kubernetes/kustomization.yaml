# kubectl apply -k config/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [statefulset.yaml, services.yaml, policies.yaml]
images:
  # Where you have pushed the image for production.
  - { name: klamm, newName: localhost/klamm, newTag: latest }
