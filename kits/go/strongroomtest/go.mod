module strongroom/strongroomtest

go 1.19
