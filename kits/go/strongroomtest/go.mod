module strongroom/strongroomtest

go 1.27
