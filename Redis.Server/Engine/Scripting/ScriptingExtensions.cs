namespace Redis.Server.Engine.Scripting;

/// <summary>Attaches the scripting state to a <see cref="CommandContext"/>.</summary>
internal static class ScriptingExtensions
{
    extension(CommandContext context)
    {
        /// <summary>The script cache, function libraries and Lua engine, created on first use.</summary>
        public Scripts Scripts => context.Parts.Get(static owner => new Scripts(owner));
    }
}
