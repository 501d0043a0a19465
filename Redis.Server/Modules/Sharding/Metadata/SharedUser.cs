namespace Redis.Server.Modules.Sharding;

/// <summary>A user as groups exchange it from <see cref="GroupVersion.CurrentPasswords"/> on.</summary>
/// <remarks>
/// The receiver's version is unknown, and earlier releases fail at a rule that they do not know. So the whole user
/// travels in a key pattern, which the next rule discards: <c>~own:HEX resetkeys on …</c>. Earlier versions get the
/// rules that follow. Plain rules begin with "on" or "off", which tells the two forms apart.
/// </remarks>
internal sealed record SharedUser(string Rules, bool InheritsPasswords)
{
    private const string OwnPrefix = "~own";
    private const string InheritingPrefix = "~inheriting";

    /// <summary>Null if the text has only plain rules.</summary>
    public static SharedUser? Unwrap(string text) =>
        text.Split([':', ' '], 3) is [(OwnPrefix or InheritingPrefix) and var prefix, var digits, _]
            ? new SharedUser(AclText.Decode(Convert.FromHexString(digits)), prefix == InheritingPrefix) : null;

    /// <param name="portable">The rules that every release can parse.</param>
    public string Wrap(string portable)
    {
        if (Rules == portable && !InheritsPasswords)
            return portable;

        string prefix = InheritsPasswords ? InheritingPrefix : OwnPrefix;
        return $"{prefix}:{Convert.ToHexString(AclText.Bytes(Rules))} resetkeys {portable}";
    }
}
