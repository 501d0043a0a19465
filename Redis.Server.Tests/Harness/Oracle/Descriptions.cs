using System.Text.RegularExpressions;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// Reduces the replies of HELP, COMMAND DOCS and COMMAND INFO, as <see cref="ReplyText"/>, to their structure. Each
/// server words its descriptions in its own way.
/// </summary>
internal static partial class Descriptions
{
    public static string Remove(string reply) => HelpBody().Replace(Prose().Replace(reply, "..."), body =>
        string.Concat(Subcommand().Matches(body.Value).Select(name => name.Value).Distinct()
            .Order(StringComparer.Ordinal)));

    [GeneratedRegex(@"(?<=\$(summary|complexity|replaced_by|notes), \$).*?(?=, \$|[\]}])|(?<=\[\$\d\.\d+\.\d+, \$)[^\]]*")]
    private static partial Regex Prose();

    [GeneratedRegex(@"(?<=Subcommands are:).*?this help\.")]
    private static partial Regex HelpBody();

    [GeneratedRegex(@", \+[A-Z-]+")]
    private static partial Regex Subcommand();
}
