using System.Text;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// An internal command that replies with an error. It replaces a command that was queued by MULTI but is no longer
/// allowed at EXEC. Clients cannot call it.
/// </summary>
internal static class RefusalCommand
{
    private static readonly byte[] Name = "raft.refusal"u8.ToArray();

    public static IReadOnlyList<Command> Rows { get; } =
        [new("raft.refusal", 2, CommandFlags.NoScript | CommandFlags.Fast, AclCategories.None,
            (context, args) => context.Reply.Error(args[1]))];

    /// <summary>Builds the request that replies with <paramref name="error"/>.</summary>
    public static byte[] Frame(string error) =>
        FrameRewriting.Build([Name, Encoding.Latin1.GetBytes(error)], default, 0);
}
