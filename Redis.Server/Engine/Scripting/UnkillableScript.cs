using System.Globalization;
using System.Text;

namespace Redis.Server.Engine.Scripting;

/// <summary>A running script that has written. Only the skip of its entry ends it early, and undoes it.</summary>
/// <param name="Name">From <see cref="NameOf"/>.</param>
/// <param name="Index">The index of its entry.</param>
/// <param name="StartedAt">The <see cref="IScriptHost.Milliseconds"/> at which this node began to run it.</param>
internal sealed record UnkillableScript(string Name, long Index, long StartedAt)
{
    private const int MaxNameLength = 64;

    /// <summary>The error for other clients. Its first sentence is that of Redis, by which they recognize it.</summary>
    public byte[] BusyError { get; } = Encoding.ASCII.GetBytes(
        $"-BUSY Redis is busy running a script. It has written and cannot be killed. If {RemedyFor(Name, Index)}.\r\n");

    public string Remedy => RemedyFor(Name, Index);

    /// <summary>Names a script by its SHA-1 digest, or a function by its name.</summary>
    public static string NameOf(string name, bool isFunction) =>
        $"{(isFunction ? "function" : "script")} {name[..Math.Min(name.Length, MaxNameLength)]}";

    /// <summary>The advice for operators, which follows the word "if".</summary>
    public static string RemedyFor(string name, long index) =>
        string.Create(CultureInfo.InvariantCulture, $"{name} does not end, RAFT.HELD SKIP {index} undoes it");
}
