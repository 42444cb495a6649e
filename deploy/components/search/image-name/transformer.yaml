apiVersion: builtin
kind: ImageTagTransformer
metadata:
  name: search-image-name
imageTag:
  name: victoriametrics/victoria-logs
  newName: docker.io/victoriametrics/victoria-logs
