// Crashes if the module can't be initialized.

extern "C" unsigned long C_Initialize(void *arguments);

struct Token {
    Token()
    {
        if (C_Initialize(nullptr) != 0) throw 1; // The call.
    }
};

int main() { Token token; }
