# The upgrade that migrates an older mesh.
control:
  migrate: true
