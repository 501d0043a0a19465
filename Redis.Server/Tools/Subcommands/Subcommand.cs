namespace Redis.Server.Tools.Subcommands;

/// <summary>A subcommand of the program, such as <c>status</c>.</summary>
/// <param name="Name">The first argument that selects it.</param>
/// <param name="Summary">One sentence for the program's help.</param>
/// <param name="Define">
/// Declares its arguments and its handler. Called only when the subcommand is selected, so that a node starts without
/// loading System.CommandLine.
/// </param>
internal sealed record Subcommand(string Name, string Summary, Action<SubcommandSyntax> Define);

/// <summary>Implemented by a <see cref="ServerModule"/> that adds subcommands to the program.</summary>
internal interface ISubcommandSource
{
    IEnumerable<Subcommand> Subcommands { get; }
}
