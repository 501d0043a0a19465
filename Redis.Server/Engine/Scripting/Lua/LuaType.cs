namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>The types of Lua values. The numbers match the LUA_T* constants of lua.h.</summary>
internal enum LuaType
{
    None = -1,
    Nil = 0,
    Boolean = 1,
    LightUserData = 2,
    Number = 3,
    String = 4,
    Table = 5,
    Function = 6,
    UserData = 7,
    Thread = 8,
}
