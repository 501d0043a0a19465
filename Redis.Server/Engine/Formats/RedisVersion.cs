namespace Redis.Server.Engine.Formats;

/// <summary>
/// The Redis version that this server reports. Clients use it to select features. Scripts may store values derived from
/// the version, so the version must be the same on all members.
/// </summary>
internal static class RedisVersion
{
    public const string Text = "8.8.0";

    private const string Redis70Text = "7.0.15";

    /// <summary>
    /// The version reported to clients. Until the group version includes the commands of Redis 8.8, clients are told
    /// 7.4.1, so that they do not use those commands early.
    /// </summary>
    public static string ForClients(int groupVersion) => groupVersion < GroupVersion.Redis88 ? "7.4.1" : Text;

    /// <summary>
    /// The version reported to scripts. It depends only on the group version, so it is the same on all members.
    /// </summary>
    public static string ForScripts(int groupVersion) =>
        groupVersion < GroupVersion.NewerScriptReplies ? Redis70Text : ForClients(groupVersion);

    /// <summary>Whether scripts get the features that Redis and Valkey added after 7.0.</summary>
    public static bool IsPast70(string text) => text != Redis70Text;

    /// <summary>Encodes a version like REDIS_VERSION_NUM: one byte each for major, minor and patch.</summary>
    public static int NumberOf(string text)
    {
        Version parts = Version.Parse(text);
        return (parts.Major << 16) | (parts.Minor << 8) | parts.Build;
    }
}
