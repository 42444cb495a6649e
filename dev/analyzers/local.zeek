# The upstream scripts of the demo and of the tests, which are to see several rotations.
redef Log::default_rotation_interval = 10 secs;
