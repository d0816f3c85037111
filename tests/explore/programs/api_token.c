/* Issues a random token. It fails at the first error, and prints a random value, a path, a date and a duration.
   The mistake: it ignores the result of C_GenerateRandom. */

#include "hsm.h"

int main(int argc, char **argv)
{
    start(argc, argv);
    double began = milliseconds();
    CK_SESSION_HANDLE session;
    must(connect_to_hsm(&session), "connect to the HSM");

    /* Like memory that was used before, this looks as random as a real token. */
    CK_BYTE token[16];
    srand(getpid());
    for (size_t at = 0; at < sizeof token; at++) token[at] = rand();
    CK_RV code = p11->C_GenerateRandom(session, token, sizeof token);
    if (!mistaken) must(code, "get random bytes");
    save("token.bin", token, sizeof token);

    char folder[4096];
    time_t now = time(NULL);
    print_hex("token", token, sizeof token);
    printf("saved as %s/token.bin\n", getcwd(folder, sizeof folder) ? folder : ".");
    printf("issued on %s", ctime(&now));
    printf("took %.0f ms\n", milliseconds() - began);

    /* The work is done, so errors don't matter any more. */
    p11->C_Logout(session);
    p11->C_CloseSession(session);
    p11->C_Finalize(NULL);
    return 0;
}
