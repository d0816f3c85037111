"""The errors that users see. No message contains a card number, or any input that could be one."""


class CardVaultError(Exception):
    """An operation has failed, and the vault is intact."""


class InputError(CardVaultError):
    """The input is wrong, so a retry can't help."""
