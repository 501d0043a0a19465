using System.Reflection;

namespace Redis.Server.Frontend.Configuration;

/// <summary>The version of this build, as set in Directory.Build.props.</summary>
internal static class ServerVersion
{
    // The informational version is "0.1.0+<commit>" if the commit was known at build time.
    private static readonly string[] Parts = typeof(ServerVersion).Assembly
        .GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion.Split('+');

    public static string Text => Parts[0];

    /// <summary>The commit hash, or zeros if it is unknown.</summary>
    public static string GitSha1 => Parts.Length > 1 ? Parts[1] : "00000000";
}
