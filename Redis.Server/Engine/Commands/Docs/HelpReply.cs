using System.Text;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// The reply to a HELP subcommand, in Redis's layout. It is made from <see cref="CommandDocs"/>, or from Docs/help.txt
/// for commands whose subcommands are not listed there.
/// </summary>
internal static class HelpReply
{
    private static readonly Lazy<Dictionary<string, List<string>>> Texts = new(() => Load("help.txt"));
    private static readonly Lazy<Dictionary<string, List<string>>> LegacyTexts = new(() => Load("legacy-help.txt"));

    /// <summary>
    /// Writes the help of a command that has subcommands, such as CLIENT. Its name must be in upper case.
    /// </summary>
    public static void Write(RespWriter reply, string container) => Write(reply, container,
        Texts.Value.GetValueOrDefault(container) ?? [.. CommandDocs.Instance.HelpLines(container)]);

    /// <summary>
    /// Writes help that a script or RAFT.ONCE can store, and that must therefore be equal on all nodes.
    /// </summary>
    public static void Write(CommandContext context, string container)
    {
        if (context.Version >= GroupVersion.GeneratedHelp)
            Write(context.Reply, container);
        else
            Write(context.Reply, container, LegacyTexts.Value[container]);
    }

    public static IReadOnlyList<string> LinesOf(string section) => Texts.Value[section];

    /// <summary>Writes the given lines between the header and the entry for HELP itself.</summary>
    public static void Write(RespWriter reply, string container, List<string> lines)
    {
        reply.ArrayHeader(lines.Count + 3);
        reply.SimpleString(
            Encoding.ASCII.GetBytes($"{container} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"));
        foreach (string line in lines)
            reply.SimpleString(Encoding.ASCII.GetBytes(line));
        reply.SimpleString("HELP"u8);
        reply.SimpleString(reply.UsesRedis70Format ? "    Prints this help."u8 : "    Print this help."u8);
    }

    private static Dictionary<string, List<string>> Load(string resource)
    {
        using StreamReader reader = new(typeof(HelpReply).Assembly.GetManifestResourceStream(resource)!);
        Dictionary<string, List<string>> texts = [];
        List<string> lines = [];
        while (reader.ReadLine() is { } line)
        {
            if (line.StartsWith("# ", StringComparison.Ordinal))
            {
                lines = [];
                texts.Add(line[2..], lines);
            }
            else
            {
                lines.Add(line);
            }
        }

        return texts;
    }
}
